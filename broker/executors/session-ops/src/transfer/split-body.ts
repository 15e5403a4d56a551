/**
 * Turns a slow response into ranges on several connections, and delivers them as one ordered body. Packet loss slows each
 * TCP connection by itself, unless the sender uses BBR, so several connections fill a line that one cannot.
 *
 * Order of events: one connection is measured → the store proves that it serves ranges → the ranges are measured → they
 * go on to the end if they are faster, and otherwise one connection takes over again.
 *
 * A split must never fail a download that one connection would complete. So one response with the whole rest of the
 * object, the *tail*, is always open. During a split it is not read, and it is replaced now and then by one that begins
 * further on. If the store stops serving ranges, because the URL has expired or the object was replaced, the tail delivers
 * the rest. Only an error of the tail is an error of the body.
 */
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import type { TransferClock } from './exchange.js';
import { freeMemory } from './free-memory.js';
import { type ObjectVersion, RangeWindow, requestRange } from './range-window.js';

/** A smaller rest is never split. */
const MIN_SPLIT_BYTES = 1 << 20;
/** The rate of one connection is measured over this much waiting for it. Waiting for the disk does not count. */
const SAMPLE_MS = 1_000;
/** A download is split only if one connection would need longer than this for the rest. */
const MIN_LEFT_SEC = 4;
/** A connection with this rate is never split, however large the object is. */
const FAST_BYTES_PER_SEC = 32 << 20;
const TRIAL_MS = 2_000;
/** A split has helped if it is this many times as fast as one connection. */
const MIN_GAIN = 1.3;
/**
 * A slower split has not helped either. Each unread tail takes about 200 KB from the line, which is too much for a slow
 * one, and on a full line a split gains only what the other downloads lose.
 */
const MIN_SPLIT_BYTES_PER_SEC = 256 << 10;
/** How often the tail is replaced. It bounds the bytes that are received twice, and stores close a stalled response. */
const RENEWAL_MS = 10_000;

/** Decides, across the tries of one download, whether a split is worth it. */
export class Splitter {
  /** The rate of the latest split in bytes per second. It is 0 if that split gave way, or failed unmeasured. */
  splitRate = Number.POSITIVE_INFINITY;

  constructor(readonly clock: TransferClock) {}

  /** Returns the body of `response`, which holds the object from `from` to its end. The caller must destroy the body. */
  bodyOf(response: IncomingMessage, from: number, object: ObjectVersion): Readable {
    const hasRanges = response.statusCode === 206 || response.headers['accept-ranges'] === 'bytes';
    const restBytes = object.totalBytes - from;
    const isWholeRest = response.headers['content-length'] === String(restBytes);
    return hasRanges && isWholeRest && restBytes >= MIN_SPLIT_BYTES
      ? new SplitBody(object, this, tailOf(response, from))
      : response;
  }

  /**
   * A split that has not helped is tried again if one connection later becomes clearly slower than the split was. That
   * is common, because a connection is at its fastest before its first losses.
   */
  isWorthTrying(singleRate: number, restBytes: number): boolean {
    const isSlow = singleRate < FAST_BYTES_PER_SEC && restBytes > Math.max(MIN_SPLIT_BYTES, singleRate * MIN_LEFT_SEC);
    return isSlow && this.hasHelped(singleRate);
  }

  hasHelped(singleRate: number): boolean {
    return this.splitRate > Math.max(singleRate * MIN_GAIN, MIN_SPLIT_BYTES_PER_SEC);
  }
}

interface Tail {
  readonly response: IncomingMessage;
  readonly pieces: AsyncIterator<Buffer, undefined>;
  /** The offset of its next byte. */
  at: number;
}

/** A request for the next tail. */
interface Renewal {
  readonly stop: AbortController;
  readonly tail: Promise<Tail | undefined>;
  isAnswered: boolean;
}

function tailOf(response: IncomingMessage, at: number): Tail {
  return { response, pieces: response[Symbol.asyncIterator](), at };
}

class SplitBody extends Readable {
  /** The offset of the next byte to deliver. */
  #position: number;
  #tail: Tail;
  #window: RangeWindow | undefined;
  #renewal: Renewal | undefined;
  readonly #pieces = this.#all();

  constructor(
    private readonly object: ObjectVersion,
    private readonly splitter: Splitter,
    tail: Tail,
  ) {
    super();
    this.#tail = tail;
    this.#position = tail.at;
  }

  override _read(): void {
    this.#pieces.next().then(
      ({ value }) => {
        this.#position += value?.length ?? 0;
        this.push(value ?? null);
      },
      (error: Error) => this.destroy(error),
    );
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#window?.close();
    this.#renewal?.stop.abort();
    this.#tail.response.destroy();
    done(error);
  }

  get #restBytes(): number {
    return this.destroyed ? 0 : this.object.totalBytes - this.#position;
  }

  async *#all(): AsyncGenerator<Buffer, undefined> {
    const { clock } = this.splitter;
    while (this.#restBytes > 0) {
      const from = this.#position;
      let waitedMs = 0;
      while (waitedMs < SAMPLE_MS && this.#restBytes > 0) {
        const startedAt = clock.now();
        const piece = await this.#readTail();
        waitedMs += Math.max(0, clock.now() - startedAt);
        yield piece;
      }
      const rate = ((this.#position - from) / waitedMs) * 1_000;
      if (this.splitter.isWorthTrying(rate, this.#restBytes)) yield* this.#split(rate);
    }
    // Read to the end of a complete response, so that its connection serves the next transfer.
    if (this.#tail.at === this.object.totalBytes) await this.#tail.pieces.next();
  }

  /** Returns the tail's next bytes after those that the ranges have delivered. */
  async #readTail(): Promise<Buffer> {
    const tail = this.#tail;
    for (;;) {
      const { value: piece } = await tail.pieces.next();
      if (piece === undefined) throw new Error('the body has ended early');
      tail.at += piece.length;
      if (tail.at > this.#position) return piece.subarray(piece.length - (tail.at - this.#position));
      freeMemory([piece]);
    }
  }

  async *#split(singleRate: number): AsyncGenerator<Buffer, undefined> {
    this.splitter.splitRate = 0;
    // Replace the tail first, and read the old one meanwhile. That proves that the store serves a range on a second
    // connection. And the old tail has a wide TCP window, so it would take several MiB from the line even unread.
    const renewal = this.#requestTail();
    while (!renewal.isAnswered && this.#restBytes > 0) yield await this.#readTail();
    if (this.#restBytes === 0 || !(await this.#adopt(renewal))) return;
    yield* this.#ranges(singleRate);
    if (this.#restBytes === 0) return;
    if (this.#renewal !== undefined) await this.#adopt(this.#renewal);
    if (this.#tail.at < this.#position && !this.destroyed) await this.#adopt(this.#requestTail());
  }

  /** Delivers ranges until the object is complete, a request fails, or the trial shows that they do not help. */
  async *#ranges(singleRate: number): AsyncGenerator<Buffer, undefined> {
    const { splitter } = this;
    const { clock } = splitter;
    const window = new RangeWindow(this.object, clock, this.#position, singleRate);
    this.#window = window;
    let renewedAt = clock.now();
    let firstByteAt: number | undefined;
    while (this.#position < window.endsAt && !window.isClosed && !this.destroyed) {
      const piece = window.take(this.#position);
      const now = clock.now();
      if (window.receivedBytes > 0) firstByteAt ??= now;
      const trialMs = now - (firstByteAt ?? now);
      if (splitter.splitRate === 0 && trialMs >= TRIAL_MS) {
        splitter.splitRate = (window.receivedBytes / trialMs) * 1_000;
        if (!splitter.hasHelped(singleRate)) window.drain();
      }
      // The distance counts in both directions, because the clock may be set back.
      if (this.#renewal === undefined && Math.abs(now - renewedAt) >= RENEWAL_MS) {
        renewedAt = now;
        this.#requestTail();
      }
      if (piece === undefined) await window.changed();
      else yield piece;
      if (this.#renewal?.isAnswered && !(await this.#adopt(this.#renewal))) break;
    }
    window.close();
    if (window.hasGivenWay) splitter.splitRate = 0;
  }

  /** Requests a tail that begins at the present position. */
  #requestTail(): Renewal {
    const from = this.#position;
    const stop = new AbortController();
    const tail = requestRange(this.object, from, this.object.totalBytes, stop).then((response) => {
      renewal.isAnswered = true;
      return response && tailOf(response, from);
    });
    const renewal: Renewal = { stop, tail, isAnswered: false };
    this.#renewal = renewal;
    return renewal;
  }

  /** Replaces the tail by the requested one. Returns false, and keeps the old one, if the store has not sent it. */
  async #adopt(renewal: Renewal): Promise<boolean> {
    const tail = await renewal.tail;
    this.#renewal = undefined;
    if (tail === undefined || this.destroyed) return false;
    this.#tail.response.destroy();
    this.#tail = tail;
    return true;
  }
}
