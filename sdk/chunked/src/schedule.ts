/** Schedules the chunks of a plan on one host or many, until all are encoded with the same codec header. */
import type { Chunk } from './boundaries.js';
import type { ChunkPlan } from './plan.js';
import { type FinishedChunk, Results } from './results.js';

/** One encode of a chunk. A chunk may have several, so each needs a job and a file of its own. */
export interface Attempt {
  readonly chunk: Chunk;
  /** The hosts that must not run this attempt. */
  readonly avoid: readonly string[];
  readonly isSecondCopy: boolean;
  readonly signal: AbortSignal;
  /** The runner calls this when a host takes the job. */
  onStart(host: string): void;
  /** Receives the attempt's progress, from 0 to 1. */
  onProgress(share: number): void;
}

/** Where chunks are encoded. */
export interface ChunkRunner<Finished extends FinishedChunk> {
  /** Counts the hosts outside `avoid` that could encode a chunk, and their free slots. */
  capacity(avoid: readonly string[]): Promise<{ readonly hosts: number; readonly freeSlots: number }>;
  /**
   * Encodes a chunk, and resolves when it is verified and durable. The implementation must handle host failures itself,
   * because a rejection can end the whole encode.
   */
  encode(attempt: Attempt): Promise<Finished>;
}

export interface ScheduleOptions<Finished> {
  /** The results of earlier runs of the same plan. */
  readonly finished?: readonly Finished[];
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: (progress: { share: number; finished: number; chunks: number }) => void;
}

interface Running {
  readonly chunk: Chunk;
  readonly stop: AbortController;
  readonly avoided: readonly string[];
  host: string | undefined;
  startedAt: number;
  share: number;
}

const POLL_MS = 500;
/** The number of jobs queued beyond the free slots, so that no host idles while the next chunk's input is extracted. */
const QUEUED_AHEAD = 2;
/**
 * An attempt counts as slow, whatever progress it reports, once it has run this many times as long as the median
 * encoding speed predicts. A slow chunk gets a second, parallel attempt only once, and only if no chunk is waiting to
 * be submitted and another host has a free slot.
 */
const LATE_FACTOR = 2;

/**
 * Encodes the chunks that are missing. Every attempt has ended by the time it resolves or rejects.
 * @returns the chunks to join, in order
 * @throws NotChunkable
 */
export function encodeChunks<Finished extends FinishedChunk>(
  plan: Pick<ChunkPlan, 'chunks'>,
  runner: ChunkRunner<Finished>,
  options: ScheduleOptions<Finished> = {},
): Promise<Finished[]> {
  return new Schedule(plan.chunks, runner, options).run();
}

class Schedule<Finished extends FinishedChunk> {
  readonly #results = new Results<Finished>();
  readonly #running = new Map<Running, Promise<void>>();
  readonly #msPerFrame: number[] = [];
  readonly #copied = new Set<Chunk>();
  readonly #failures: unknown[] = [];
  #wake = (): void => undefined;

  constructor(
    private readonly chunks: readonly Chunk[],
    private readonly runner: ChunkRunner<Finished>,
    private readonly options: ScheduleOptions<Finished>,
  ) {
    for (const chunk of options.finished ?? []) this.#results.add(chunk);
  }

  async run(): Promise<Finished[]> {
    const wake = (): void => this.#wake();
    const timer = setInterval(wake, POLL_MS);
    this.options.signal?.addEventListener('abort', wake);
    try {
      for (;;) {
        const changed = new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        this.options.signal?.throwIfAborted();
        const best = this.#results.with(this.#results.headers[0]);
        this.#report(best);
        if (best.size === this.chunks.length) return [...best.values()].sort((a, b) => a.index - b.index);
        if (this.#failures.length > 0) throw this.#failures[0];
        await this.#dispatch();
        await changed;
      }
    } finally {
      clearInterval(timer);
      this.options.signal?.removeEventListener('abort', wake);
      for (const { stop } of this.#running.keys()) stop.abort(this.options.signal?.reason);
      await Promise.all(this.#running.values());
    }
  }

  get #live(): Running[] {
    return [...this.#running.keys()].filter(({ stop }) => !stop.signal.aborted);
  }

  /** Chooses the most common codec header that some host can still produce. */
  async #target(): Promise<{ header: string | undefined; avoid: string[]; freeSlots: number }> {
    for (const header of this.#results.headers) {
      const avoid = this.#results.hostsUnfitFor(header);
      const { hosts, freeSlots } = await this.runner.capacity(avoid);
      if (hosts > 0) return { header, avoid, freeSlots };
    }
    const { freeSlots } = await this.runner.capacity([]);
    return { header: this.#results.headers[0], avoid: [], freeSlots };
  }

  async #dispatch(): Promise<void> {
    const { header, avoid, freeSlots } = await this.#target();
    const done = this.#results.with(header);
    for (const { chunk, stop, host, avoided } of this.#live) {
      // If a host that this attempt avoids is allowed again, stop the attempt so that it is resubmitted. The hosts that
      // it was restricted to may all have left.
      const isStranded = avoided.some((other) => !avoid.includes(other));
      if (done.has(chunk.index) || isStranded || avoid.includes(host ?? '')) stop.abort();
    }
    const live = this.#live;
    const queued = live.filter(({ host }) => host === undefined).length;
    const pending = this.chunks.filter((chunk) => !done.has(chunk.index) && !live.some((one) => one.chunk === chunk));
    for (const chunk of pending.slice(0, Math.max(0, freeSlots + QUEUED_AHEAD - queued))) this.#start(chunk, avoid);
    if (pending.length > 0 || queued >= freeSlots) return;
    const slow = live.find((one) => !this.#copied.has(one.chunk) && this.#isSlow(one));
    if (slow?.host === undefined || (await this.runner.capacity([...avoid, slow.host])).freeSlots <= queued) return;
    this.#copied.add(slow.chunk);
    this.#start(slow.chunk, avoid, slow.host);
  }

  /** Whether a second attempt that starts now would probably finish this chunk before the running attempt does. */
  #isSlow({ chunk, host, startedAt, share }: Running): boolean {
    const median = this.#msPerFrame.sort((a, b) => a - b)[(this.#msPerFrame.length - 1) >> 1] ?? 0;
    const [usualMs, elapsedMs] = [median * chunk.gaps.length, performance.now() - startedAt];
    if (host === undefined || usualMs === 0 || elapsedMs < usualMs) return false;
    return elapsedMs > LATE_FACTOR * usualMs || (share > 0 && (elapsedMs * (1 - share)) / share > usualMs);
  }

  #start(chunk: Chunk, avoid: readonly string[], slowHost?: string): void {
    const running: Running = {
      chunk,
      avoided: avoid,
      stop: new AbortController(),
      host: undefined,
      startedAt: performance.now(),
      share: 0,
    };
    const { signal } = running.stop;
    const isSecondCopy = slowHost !== undefined;
    const onStart = (host: string): void => {
      Object.assign(running, { host, startedAt: performance.now(), share: 0 });
      this.#wake();
    };
    const onProgress = (share: number): void => {
      running.share = share;
    };
    const ended = this.runner
      .encode({ chunk, avoid: isSecondCopy ? [...avoid, slowHost] : avoid, isSecondCopy, signal, onStart, onProgress })
      .then((finished) => {
        this.#results.add(finished);
        this.#results.noteHost(finished);
        this.#msPerFrame.push((performance.now() - running.startedAt) / chunk.gaps.length);
      })
      .catch((error: unknown) => {
        const hasDuplicate = this.#live.some((other) => other !== running && other.chunk === chunk);
        if (!signal.aborted && !hasDuplicate) this.#failures.push(error);
      })
      .finally(() => {
        this.#running.delete(running);
        this.#wake();
      });
    this.#running.set(running, ended);
  }

  #report(done: ReadonlyMap<number, Finished>): void {
    const shares = new Map<Chunk, number>();
    for (const { chunk, share } of this.#live) shares.set(chunk, Math.max(share, shares.get(chunk) ?? 0));
    let [encoded, all] = [0, 0];
    for (const chunk of this.chunks) {
      encoded += chunk.gaps.length * (done.has(chunk.index) ? 1 : (shares.get(chunk) ?? 0));
      all += chunk.gaps.length;
    }
    this.options.onProgress?.({ share: encoded / all, finished: done.size, chunks: this.chunks.length });
  }
}
