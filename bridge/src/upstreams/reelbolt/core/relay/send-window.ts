/**
 * Limits how many bytes of model responses may be on their way to the gateway, because heartbeats and the answers to
 * ops wait behind them. This limit is the send window.
 *
 * The socket's count of buffered bytes is of no use here, because the kernel, routers and proxies buffer megabytes
 * more. A WebSocket ping passes through all those buffers in order, so its pong proves that the earlier bytes have
 * arrived. The window grows while the round-trip time stays near its minimum, and shrinks when that time rises.
 */

const MIN_BYTES = 4 * 1024;
const INITIAL_BYTES = 16 * 1024;
const MAX_BYTES = 256 * 1024;
/** The queueing delay that relayed text may cause. */
const TARGET_DELAY_MS = 50;
const PINGS_PER_WINDOW = 8;
/** After this long without sending, the window's measurements are stale and are reset. */
const IDLE_MS = 1_000;

/** `mark` is the ping's sequence number, which is the count of bytes that were sent before it. */
type Ping = { readonly mark: number; readonly at: number };

export class SendWindow {
  #size = INITIAL_BYTES;
  #sent = 0;
  #sentAt = 0;
  #pinged = 0;
  #acknowledged = 0;
  #pings: Ping[] = [];
  #shortestMs = Number.POSITIVE_INFINITY;
  /**
   * The count of sent bytes when the send window last shrank. Pings from before then measured the same congestion, so
   * they must not shrink the window again.
   */
  #shrunkAt = 0;

  /**
   * Returns the capacity for the next message in bytes, or 0 or less if it must wait. A message gets only a part of the
   * window, so that several are in flight and the link never idles.
   */
  room(now: number): number {
    this.#restartIfIdle(now);
    return Math.min(this.#size / PINGS_PER_WINDOW, this.#size - (this.#sent - this.#acknowledged));
  }

  count(bytes: number, now: number): void {
    this.#restartIfIdle(now);
    this.#sent += bytes;
    this.#sentAt = now;
  }

  /**
   * Returns the sequence number of the ping to send now, or null. The first ping follows a small message, so that it
   * measures the round-trip time of the idle connection.
   */
  duePing(now: number): number | null {
    const isFirst = this.#pings.length === 0 && this.#shortestMs === Number.POSITIVE_INFINITY;
    const dueBytes = isFirst ? 1 : this.#size / PINGS_PER_WINDOW;
    if (this.#sent - this.#pinged < dueBytes) return null;
    this.#pinged = this.#sent;
    this.#pings.push({ mark: this.#sent, at: now });
    return this.#sent;
  }

  /** Handles a pong, and resizes the window. A peer may answer only the latest ping, and may send unsolicited pongs. */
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
