/**
 * Provides the gateway's time and timers through a {@link Clock}, so that a test can control them. With several
 * gateways, all clocks follow the database's, because the replicas compare lease times.
 */

/** The time in milliseconds since 1970, and timers. */
export interface Clock {
  now(): number;
  /** Calls `run` at `at` or as soon after as possible. Returns a function that cancels the call. */
  at(at: number, run: () => void): () => void;
}

const LONGEST_TIMER_MS = 2_000_000_000;

/** The machine's clock. Its timers do not keep the process alive. */
export const systemClock: Clock = {
  now: () => Date.now(),
  at: (at, run) => {
    const timer = setTimeout(run, Math.min(Math.max(0, at - Date.now()), LONGEST_TIMER_MS));
    timer.unref();
    return () => clearTimeout(timer);
  },
};

/** A clock that can follow the database's time, and cancel all its timers at once. */
export class GatewayClock implements Clock {
  readonly #pending = new Set<() => void>();
  #aheadMs = 0;
  #isStopped = false;

  constructor(private readonly base: Clock) {}

  now(): number {
    return this.base.now() + this.#aheadMs;
  }

  at(at: number, run: () => void): () => void {
    if (this.#isStopped) return () => undefined;
    const cancel = (): void => {
      stop();
      this.#pending.delete(cancel);
    };
    const stop = this.base.at(at - this.#aheadMs, () => {
      this.#pending.delete(cancel);
      run();
    });
    this.#pending.add(cancel);
    return cancel;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Adjusts this clock to the database's current time. */
  follow(now: number): void {
    this.#aheadMs = Math.round(now - this.base.now());
  }

  /** Cancels all timers. New ones never fire. */
  stop(): void {
    this.#isStopped = true;
    for (const cancel of [...this.#pending]) cancel();
  }
}
