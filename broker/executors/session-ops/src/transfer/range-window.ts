/**
 * Downloads the next few MiB of an object as ranges, on several connections at once, and keeps them until they are taken.
 *
 * It never accepts a byte unless the response proves, by its ETag and its `Content-Range`, that it is the requested part
 * of the same version of the object. It repeats no request: the first failure ends its work.
 */
import type { IncomingMessage } from 'node:http';
import { finished } from 'node:stream/promises';
import { answerTo, type TransferClock } from './exchange.js';
import { freeMemory } from './free-memory.js';
import { noteSplit } from './running-splits.js';
import type { Transport } from './transport.js';

const CONNECTIONS = 6;
/** More ranges than connections, so that the others go on while the first range is late. */
const MAX_RANGES = 12;
const MIN_RANGE_BYTES = 64 << 10;
const MAX_RANGE_BYTES = 1 << 20;
/** How long the body of a range should take: long beside the wait for its response, but soon over on any line. */
const RANGE_MS = 500;
/** A range fails if nothing arrives for this long. A store may accept a connection and leave it waiting. */
const SILENCE_MS = 5_000;

/** One version of an object. */
export interface ObjectVersion {
  readonly transport: Transport;
  readonly url: URL;
  /** A strong ETag. */
  readonly etag: string;
  readonly totalBytes: number;
}

interface Range {
  readonly from: number;
  readonly to: number;
  /** The offset up to which `memory` is filled. */
  at: number;
  readonly memory: Buffer;
}

/** Requests the bytes from `from` up to, but without, `to`. Returns undefined unless the store sends exactly those. */
export async function requestRange(
  { transport, url, etag, totalBytes }: ObjectVersion,
  from: number,
  to: number,
  stop: AbortController,
): Promise<IncomingMessage | undefined> {
  const { signal } = stop;
  const silence = setTimeout(() => stop.abort(), SILENCE_MS);
  try {
    const span = `${from}-${to - 1}`;
    const sent = transport.request(url, {
      method: 'GET',
      signal,
      headers: { range: `bytes=${span}`, 'if-range': etag },
    });
    const answered = answerTo(sent, signal);
    sent.end();
    const response = await answered;
    const { statusCode, headers } = response;
    // Compare the ETag here too, because some stores ignore If-Range.
    const isSameVersion = headers.etag === etag && headers['content-range'] === `bytes ${span}/${totalBytes}`;
    if (statusCode === 206 && isSameVersion && headers['content-length'] === String(to - from)) return response;
    response.destroy();
  } catch {
    // The caller has another connection for these bytes, and reports only the errors of that one.
  } finally {
    clearTimeout(silence);
  }
  return undefined;
}

export class RangeWindow {
  /** The bytes that all connections have received. */
  receivedBytes = 0;
  isClosed = false;
  /** Whether it was closed to leave the store's connections to another transfer. */
  hasGivenWay = false;
  readonly #noteEnd: () => void;
  #rangeBytes = MIN_RANGE_BYTES;
  readonly #ranges: Range[] = [];
  readonly #spare: Buffer[] = [];
  readonly #requests = new Set<AbortController>();
  #next: number;
  #endsAt: number;
  #onChange: (() => void) | undefined;

  /** `bytesPerSec`, the rate of one connection, gives the size of the first ranges. */
  constructor(
    private readonly object: ObjectVersion,
    private readonly clock: TransferClock,
    position: number,
    bytesPerSec: number,
  ) {
    this.#growTo(Math.round((bytesPerSec * RANGE_MS) / 1_000));
    this.#next = position;
    this.#endsAt = object.totalBytes;
    this.#noteEnd = noteSplit(object.url, () => {
      this.hasGivenWay = true;
      this.close();
    });
  }

  /** The offset after the last byte that this window will deliver. */
  get endsAt(): number {
    return this.#endsAt;
  }

  /** Returns a copy of the bytes that have arrived from `position` on, if any. All earlier bytes are forgotten. */
  take(position: number): Buffer | undefined {
    for (let first = this.#ranges[0]; first && first.at === first.to && first.to <= position; first = this.#ranges[0]) {
      this.#spare.push(first.memory);
      this.#ranges.shift();
    }
    while (this.#requests.size < CONNECTIONS && this.#ranges.length < MAX_RANGES && this.#next < this.#endsAt)
      void this.#fetchNext();
    const range = this.#ranges.find(({ from, at }) => from <= position && position < at);
    return range && Buffer.concat([range.memory.subarray(position - range.from, range.at - range.from)]);
  }

  /** Resolves when bytes have arrived or a request has ended. */
  changed(): Promise<void> {
    return new Promise((resolve) => {
      this.#onChange = resolve;
    });
  }

  /** Requests no further range. The running ones are completed. */
  drain(): void {
    this.#endsAt = Math.min(this.#endsAt, this.#next);
  }

  close(): void {
    this.drain();
    if (!this.isClosed) this.#noteEnd();
    this.isClosed = true;
    for (const request of this.#requests) request.abort();
    freeMemory([...this.#spare.splice(0), ...this.#ranges.splice(0).map(({ memory }) => memory)]);
    this.#onChange?.();
  }

  #growTo(rangeBytes: number): void {
    this.#rangeBytes = Math.min(MAX_RANGE_BYTES, Math.max(this.#rangeBytes, rangeBytes));
  }

  async #fetchNext(): Promise<void> {
    const from = this.#next;
    const to = Math.min(from + this.#rangeBytes, this.#endsAt);
    const range: Range = { from, to, at: from, memory: this.#spare.pop() ?? Buffer.allocUnsafeSlow(MAX_RANGE_BYTES) };
    const stop = new AbortController();
    this.#next = to;
    this.#ranges.push(range);
    this.#requests.add(stop);
    const response = await requestRange(this.object, from, to, stop);
    if (response !== undefined) {
      const answeredAt = this.clock.now();
      const silence = setTimeout(() => stop.abort(), SILENCE_MS);
      response.on('data', (piece: Buffer) => {
        if (this.isClosed) return;
        range.at += piece.copy(range.memory, range.at - from);
        this.receivedBytes += piece.length;
        freeMemory([piece]);
        silence.refresh();
        this.#onChange?.();
      });
      await finished(response).catch(() => undefined);
      clearTimeout(silence);
      // The first size may stem from a short stall. Ranges of that size would spend all their time on round trips.
      if (this.clock.now() - answeredAt < RANGE_MS / 2) this.#growTo((to - from) * 2);
    }
    this.#requests.delete(stop);
    if (range.at < to) this.close();
    this.#onChange?.();
  }
}
