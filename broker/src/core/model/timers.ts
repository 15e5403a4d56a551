/** Keeps all timers of the core, on the monotonic clock and on the wall clock. */
import { Heap } from './heap.js';

/** The time at which the core handles an input. */
export interface Moment {
  /** UTC ms; may jump. Used for due times that people choose (`run_at`, cron) and for stored timestamps. */
  readonly wall: number;
  /** Monotonic ms; never jumps, and stands still during sleep. Used for every duration. */
  readonly mono: number;
}

/** The wall clock must jump by more than this before due times are recomputed. */
export const CLOCK_STEP_MS = 5000;

const nothing = (): void => undefined;

/** A deadline and its callback. */
export class Timer {
  private readonly bucket: number;
  /** The timer for the same deadline on the wall clock, if this monotonic timer has one. */
  pairedTimer: Timer | null = null;

  /** `at` is the deadline, in ms on `clock`. */
  constructor(
    private readonly clock: Deadlines<Timer>,
    readonly at: number,
    public run: () => void,
  ) {
    this.bucket = clock.add(at, this);
  }

  /** Prevents the callback, even if the deadline has just passed. */
  cancel(): void {
    this.clock.cancel(this.bucket, this);
    this.run = nothing;
    this.pairedTimer?.cancel();
  }
}

export class Timers {
  /** Monotonic ms. */
  readonly #monotonicTimers = new Deadlines<Timer>();
  /** UTC ms. */
  readonly #wallTimers = new Deadlines<Timer>();

  /** Sets a timer for the end of a duration, in monotonic ms. */
  at(mono: number, run: () => void): Timer {
    return new Timer(this.#monotonicTimers, mono, run);
  }

  /** Sets a timer for a time that a user has chosen, in UTC ms. */
  atUtc(wall: number, run: () => void): Timer {
    return new Timer(this.#wallTimers, wall, run);
  }

  /**
   * Sets a timer for a delay that a user has chosen: at `dueAt` in UTC ms, and at most `longestMs` from now. It fires
   * on whichever clock gets there first, because only the wall clock advances during sleep, and only the monotonic one
   * is never set back.
   */
  afterWait(now: Moment, dueAt: number, longestMs: number, run: () => void): Timer {
    const end = (): void => {
      timer.cancel();
      run();
    };
    const timer = this.at(now.mono + Math.min(longestMs, Math.max(0, dueAt - now.wall)), end);
    timer.pairedTimer = this.atUtc(dueAt, end);
    return timer;
  }

  run(now: Moment): void {
    for (const timer of [...this.#monotonicTimers.take(now.mono), ...this.#wallTimers.take(now.wall)]) timer.run();
  }

  /** Milliseconds until the next deadline, or null. */
  wakeIn(now: Moment): number | null {
    const duration = this.#monotonicTimers.next() ?? Number.POSITIVE_INFINITY;
    const wallDeadline = this.#wallTimers.next() ?? Number.POSITIVE_INFINITY;
    const wait = Math.min(duration - now.mono, wallDeadline - now.wall);
    return wait === Number.POSITIVE_INFINITY ? null : Math.max(0, wait);
  }
}

/**
 * Returns the wall-clock time at which a timer that was set for `dueAt` will fire. If the wall clock has since been set
 * back, a timer from `afterWait` fires before `dueAt`, because it also runs on the monotonic clock.
 */
export function expectedEnd(now: Moment, dueAt: number, timer: Timer | null): number {
  if (timer === null || timer.pairedTimer === null) return dueAt;
  const end = Math.round(now.wall + timer.at - now.mono);
  return dueAt - end > CLOCK_STEP_MS ? end : dueAt;
}

const isLess = (a: number, b: number): boolean => a < b;

const BUCKET_MS = 10;
/** With fewer empty buckets than this, a clean-up is not worth its cost. */
const FEW_BUCKETS = 4096;

/**
 * The deadlines of one clock, in its milliseconds. They are grouped in buckets, so that 20,000 jobs a second with a
 * timeout of 30 s need only a few thousand buckets. Deadlines are rounded up to the next bucket, so none fires early.
 * The bucket numbers are in a heap, so that 100,000 jobs that are due next week do not slow down those of today.
 */
export class Deadlines<Item> {
  /** An empty bucket stays until it is the earliest, or until more than half of the buckets are empty. */
  readonly #buckets = new Map<number, Set<Item>>();
  #heap = new Heap(isLess);
  #items = 0;

  /** Adds an item that is due at `at` (ms); returns the bucket that {@link cancel} needs. */
  add(at: number, item: Item): number {
    const bucket = Math.max(0, Math.ceil(at / BUCKET_MS));
    const items = this.#buckets.get(bucket);
    if (items !== undefined) items.add(item);
    else {
      this.#buckets.set(bucket, new Set([item]));
      this.#heap.push(bucket);
    }
    this.#items++;
    return bucket;
  }

  cancel(bucket: number, item: Item): void {
    if (this.#buckets.get(bucket)?.delete(item) !== true) return;
    this.#items--;
    if (this.#buckets.size <= 2 * this.#items + FEW_BUCKETS) return;
    for (const [number, items] of this.#buckets) if (items.size === 0) this.#buckets.delete(number);
    // A sorted array is a heap.
    this.#heap = new Heap(
      isLess,
      [...this.#buckets.keys()].sort((a, b) => a - b),
    );
  }

  get buckets(): number {
    return this.#buckets.size;
  }

  /** Earliest moment (ms) at which something is due, or null. */
  next(): number | null {
    for (let [bucket] = this.#heap.items; bucket !== undefined; [bucket] = this.#heap.items) {
      if (this.#buckets.get(bucket)?.size !== 0) return bucket * BUCKET_MS;
      this.#buckets.delete(bucket);
      this.#heap.pop();
    }
    return null;
  }

  /** Removes and returns everything due at `now`: earliest bucket first, then in the order of {@link add}. */
  take(now: number): Item[] {
    const due: Item[] = [];
    for (let at = this.next(); at !== null && at <= now; at = this.next()) {
      const items = this.#buckets.get(this.#heap.items[0] as number) as Set<Item>;
      for (const item of items) due.push(item);
      this.#items -= items.size;
      items.clear();
    }
    return due;
  }
}
