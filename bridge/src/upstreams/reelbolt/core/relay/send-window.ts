/**
 * Limits the relayed bytes that the gateway has not read yet, because a heartbeat or an op's answer waits behind them.
 *
 * The socket's own count leaves out the buffers of the kernel, the router and proxies, which hold megabytes. A WebSocket
 * ping passes through all of them in order, so its pong acknowledges what was sent before. The window grows while round
 * trips stay near the shortest one, and shrinks when a queue builds up.
 */

const MIN_BYTES = 4 * 1024;
const INITIAL_BYTES = 16 * 1024;
const MAX_BYTES = 256 * 1024;
/** The queueing delay that relayed text may cause. */
const TARGET_DELAY_MS = 50;
const PINGS_PER_WINDOW = 8;
/** After such a silence the measurements say nothing about the link any more. */
const IDLE_MS = 1_000;

type Ping = { readonly mark: number; readonly at: number };

export class SendWindow {
  #size = INITIAL_BYTES;
  #sent = 0;
  #sentAt = 0;
  #pinged = 0;
  #acknowledged = 0;
  #pings: Ping[] = [];
  #shortestMs = Number.POSITIVE_INFINITY;
  /** The bytes sent when the window last shrank. Earlier pings show the same queue again. */
  #shrunkAt = 0;

  /** The size of the next message; 0 or less if it must wait. Several are under way, so that the link never idles. */
  room(now: number): number {
    this.#restartIfIdle(now);
    return Math.min(this.#size / PINGS_PER_WINDOW, this.#size - (this.#sent - this.#acknowledged));
  }

  count(bytes: number, now: number): void {
    this.#restartIfIdle(now);
    this.#sent += bytes;
    this.#sentAt = now;
  }

  /** The mark of a ping that is due, or null. The first follows a small message, to measure the idle link. */
  duePing(now: number): number | null {
    const isFirst = this.#pings.length === 0 && this.#shortestMs === Number.POSITIVE_INFINITY;
    const dueBytes = isFirst ? 1 : this.#size / PINGS_PER_WINDOW;
    if (this.#sent - this.#pinged < dueBytes) return null;
    this.#pinged = this.#sent;
    this.#pings.push({ mark: this.#sent, at: now });
    return this.#sent;
  }

  /** A peer may answer only the latest of several pings, and may send pongs unasked. */
  acknowledge(sequenceNumber: number, now: number): void {
    const ping = this.#pings.find((each) => each.mark === sequenceNumber);
    if (ping === undefined) return;
    this.#pings = this.#pings.filter((each) => each.mark > sequenceNumber);
    const wasFilled = 2 * (this.#sent - this.#acknowledged) >= this.#size;
    const bytes = sequenceNumber - this.#acknowledged;
    this.#acknowledged = sequenceNumber;
    this.#shortestMs = Math.min(this.#shortestMs, now - ping.at);
    const delayMs = now - ping.at - this.#shortestMs;
    if (delayMs > TARGET_DELAY_MS && sequenceNumber > this.#shrunkAt) {
      const share = (this.#shortestMs + TARGET_DELAY_MS / 2) / (this.#shortestMs + delayMs);
      this.#size = Math.max(MIN_BYTES, Math.floor(this.#size * share));
      this.#shrunkAt = this.#sent;
    } else if (delayMs <= TARGET_DELAY_MS / 2 && wasFilled) this.#size = Math.min(MAX_BYTES, this.#size + bytes);
  }

  #restartIfIdle(now: number): void {
    if (this.#pings.length > 0 || now < this.#sentAt + IDLE_MS) return;
    this.#size = Math.min(this.#size, INITIAL_BYTES);
    this.#shortestMs = Number.POSITIVE_INFINITY;
    this.#acknowledged = this.#sent;
  }
}
