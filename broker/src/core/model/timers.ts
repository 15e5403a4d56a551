/** All deadlines of the core. */
import { Heap } from './heap.js';

/** The time at which the core handles an input. */
export interface Moment {
  /** UTC ms; may jump. Used for due times that people choose (`run_at`, cron) and for records. */
  readonly wall: number;
  /** Monotonic ms; never jumps, and stands still during sleep. Used for every duration. */
  readonly mono: number;
}

/** A smaller step of the wall clock is not worth a new plan. */
export const CLOCK_STEP_MS = 5000;

const nothing = (): void => undefined;

/** One deadline and what happens then. */
export class Timer {
  private readonly bucket: number;
  /** The same deadline on the other clock. */
  pairedTimer: Timer | null = null;

  /** `at`: in the milliseconds of its clock. */
  constructor(
    private readonly clock: Deadlines<Timer>,
    readonly at: number,
    public run: () => void,
  ) {
    this.bucket = clock.add(at, this);
  }

  /** Nothing happens any more, even if the deadline has just passed. */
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

  /** Plans the end of a duration, in monotonic ms. */
  at(mono: number, run: () => void): Timer {
    return new Timer(this.#monotonicTimers, mono, run);
  }

  /** Plans a moment that a person chose, in UTC ms. */
  atUtc(wall: number, run: () => void): Timer {
    return new Timer(this.#wallTimers, wall, run);
  }

  /**
   * Plans the end of a wait that a person chose: at `dueAt` in UTC ms, and at most `longestMs` from now. It ends by the
   * earlier clock: only the wall clock goes on during sleep, and only the monotonic one is never set back.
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

/** When a wait will end on the present wall clock. That is before `dueAt` while the clock is behind. */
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
 * Deadlines of one clock, in its milliseconds. They are in buckets: 20,000 jobs a second with a 30 s limit share a few
 * thousand. Deadlines are rounded up to the next bucket, so none fires early. The numbers of the buckets are in a heap:
 * 100,000 jobs that are due next week must not slow down those of today.
 */
export class Deadlines<Item> {
  /** An empty one stays until it is the first, or until more than half are empty. */
  readonly #buckets = new Map<number, Set<Item>>();
  #heap = new Heap(isLess);
  #items = 0;

  /** Plans an item for `at` (ms); returns the bucket that {@link cancel} needs. */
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
