/**
 * Paces the large messages of one connection by what the peer has read, because a heartbeat cannot overtake them.
 *
 * A socket's own count leaves out the megabytes in the kernel, the router and proxies. So a ping or a heartbeat follows
 * each large message, and its reply is the receipt. The next large message waits until the unread ones would cross within
 * {@link WINDOW_MS}: a slow line carries one at a time, and a fast line never idles. A small message waits only behind
 * messages of its own job, unless it keeps its turn.
 *
 * A receipt can wait behind a large message of the peer. Until one arrives, this side cannot tell its line from one of
 * 1 Mbit/s, on which 6 MB sent at once outlast every lease. So even a fast line gets only a bounded credit meanwhile.
 *
 * Limits: each large message can wait one round trip, and a heartbeat or a cancel can wait behind the credit. While slow
 * answers follow one another, an `accept` may arrive too late, so that the runner starts no new job.
 */
import { HEARTBEAT_SEC, MAX_PAYLOAD_BYTES } from './limits.js';

/** A message above this size is large. */
export const LARGE_MESSAGE_BYTES = 32 * 1024;
const WINDOW_MS = (HEARTBEAT_SEC * 1_000) / 10;
const MIN_WINDOW_BYTES = 2 * LARGE_MESSAGE_BYTES;
/** What may be unread while no receipt can come. The slowest supported line carries it in less than half a lease. */
const MIN_CREDIT_BYTES = MAX_PAYLOAD_BYTES / 2;
const MAX_CREDIT_BYTES = 4 * MAX_PAYLOAD_BYTES;
/** How far a larger credit may run ahead of a line that is only as fast as it has proven. */
const MAX_LEAD_MS = HEARTBEAT_SEC * 1_000;
/** Lower marks are left to the connection's other pings. */
const FIRST_MARK = 2 ** 52;

/** `job` is compared by identity. */
export type Queued = {
  readonly job: unknown;
  readonly opId: string | undefined;
  readonly bytes: number;
  /** It overtakes no waiting message, however small it is. */
  readonly keepsTurn?: boolean;
};

type Unread<M> = {
  readonly message: M;
  readonly mark: number;
  readonly at: number;
  /** All that was unread when the message was written, including itself. */
  readonly aheadBytes: number;
  /** Since when those bytes have been crossing. With held receipts, some had arrived before `at`. */
  readonly aheadSince: number;
};

export class SendQueue<M extends Queued> {
  #waiting: M[] = [];
  #unread: Unread<M>[] = [];
  #mark = FIRST_MARK;
  #receiptAt = Number.NEGATIVE_INFINITY;
  /** When the awaited receipt was first found to be held. */
  #heldSince: number | undefined;
  /** 0 until the first receipt. */
  #bytesPerMs = 0;
  /** The most that may be unread on the strength of that rate. */
  #trustedBytes = 0;

  get waiting(): readonly M[] {
    return this.#waiting;
  }

  get unread(): readonly Unread<M>[] {
    return this.#unread;
  }

  /** The mark of the latest large message that was written. */
  get mark(): number {
    return this.#mark;
  }

  get isFull(): boolean {
    return this.#unreadBytes >= this.#bytesWithin(WINDOW_MS, MIN_WINDOW_BYTES, MAX_PAYLOAD_BYTES);
  }

  /** The large message that is on the line now, and since when. */
  get crossing(): { readonly message: M; readonly since: number } | undefined {
    const [first] = this.#unread;
    return first && { message: first.message, since: Math.max(first.at, this.#receiptAt) };
  }

  /** How long so many bytes take at the last measured rate, or 0 if there is none. */
  expectedMs(bytes: number): number {
    return this.#bytesPerMs === 0 ? 0 : bytes / this.#bytesPerMs;
  }

  hasWaiting(job: M['job']): boolean {
    return this.#waiting.some((message) => message.job === job);
  }

  /** Returns false if the message need not wait, and the caller writes it. A repeat of a waiting one is dropped. */
  defer(message: M): boolean {
    const isBehind = message.keepsTurn ? this.#waiting.length > 0 : this.hasWaiting(message.job);
    if (message.bytes <= LARGE_MESSAGE_BYTES && !isBehind) return false;
    if (!this.#waiting.some(({ job, opId }) => job === message.job && opId === message.opId))
      this.#waiting.push(message);
    return true;
  }

  withdraw(isNeedless: (message: M) => boolean): void {
    this.#waiting = this.#waiting.filter((message) => !isNeedless(message));
  }

  /**
   * Writes what may leave now. `mayStart` is asked right before each large message. If `write` gets a mark, it must ask
   * for that receipt after the message. `areReceiptsHeld` says that they wait behind a large message of the peer.
   */
  flush(
    now: number,
    mayStart: (message: M) => boolean,
    write: (message: M, mark?: number) => void,
    areReceiptsHeld = false,
  ): void {
    // The line may have become slow during a pause.
    if (this.#unread.length === 0 && now > this.#receiptAt + WINDOW_MS) this.#trustedBytes = 0;
    if (areReceiptsHeld) this.#heldSince ??= now;
    const creditBytes = areReceiptsHeld ? this.#creditBytes(now) : 0;
    const fits = ({ bytes }: M): boolean => !this.isFull || this.#unreadBytes + bytes <= creditBytes;
    const heldJobs = new Set<unknown>();
    for (const message of this.#waiting.splice(0)) {
      const isLarge = message.bytes > LARGE_MESSAGE_BYTES;
      const isBehind = isLarge || message.keepsTurn ? heldJobs.size > 0 : heldJobs.has(message.job);
      if (isBehind || (isLarge && !(fits(message) && mayStart(message)))) {
        heldJobs.add(message.job);
        this.#waiting.push(message);
      } else if (isLarge) {
        this.#mark += 1;
        const aheadSince = areReceiptsHeld ? (this.#unread[0]?.at ?? now) : now;
        this.#unread.push({
          message,
          mark: this.#mark,
          at: now,
          aheadBytes: this.#unreadBytes + message.bytes,
          aheadSince,
        });
        write(message, this.#mark);
      } else write(message);
    }
  }

  /** The peer has read everything up to this mark. Returns false for a mark that is not awaited. */
  acknowledge(mark: number, now: number): boolean {
    const read = this.#unread.find((each) => each.mark === mark);
    if (read === undefined) return false;
    this.#unread = this.#unread.filter((each) => each.mark > mark);
    this.#receiptAt = now;
    this.#heldSince = undefined;
    const rateOf = (bytes: number, since: number): number => bytes / Math.max(1, now - since);
    this.#bytesPerMs = Math.max(rateOf(read.aheadBytes, read.aheadSince), rateOf(read.message.bytes, read.at));
    // A shaped line lets a short burst through at full speed, so a small sample opens the window only a little.
    this.#trustedBytes = 4 * read.aheadBytes;
    return true;
  }

  /** A held receipt understates the rate. So the credit runs ahead of it, and the next receipt can prove a higher one. */
  #creditBytes(now: number): number {
    const waitedMs = now - (this.crossing?.since ?? now);
    const heldMs = Math.min(waitedMs, now - (this.#heldSince ?? now));
    return this.#bytesWithin(waitedMs + Math.min(2 * heldMs, MAX_LEAD_MS), MIN_CREDIT_BYTES, MAX_CREDIT_BYTES);
  }

  /** What the line has proven to carry in this time. */
  #bytesWithin(ms: number, least: number, most: number): number {
    return Math.max(least, Math.min(this.#bytesPerMs * ms, this.#trustedBytes, most));
  }

  get #unreadBytes(): number {
    return this.#unread.reduce((sum, { message }) => sum + message.bytes, 0);
  }
}

/**
 * Whether a message is given up after tries that took `lostMs` together. Two tries that last most of a lease are enough,
 * while a connection that breaks early says little about the line.
 */
export function cannotCross(lostMs: number, leaseMs: number): boolean {
  return lostMs >= (4 * leaseMs) / 3;
}

export function slowLineText(what: 'answer' | 'request' | 'spec', bytes: number, leaseMs: number): string {
  const line = what === 'answer' ? 'from the runner to the gateway' : 'from the gateway to the runner';
  const remedy = what === 'answer' ? 'publish' : 'stage';
  const time = what === 'spec' ? 'before the offer lapses' : `within a lease of ${leaseMs / 1_000} s`;
  return `the ${what} has ${bytes} bytes, and the line ${line} is too slow to carry it ${time}; ${remedy} the data as a file, or use a faster line`;
}
