/**
 * Measures the time of job timeouts, with a clock that stops while the host sleeps.
 *
 * On Linux, `performance.now` already stops during sleep. On macOS libuv reads `mach_continuous_time`, which keeps
 * running, and Node offers no other clock. So on macOS a timer ticks, and a long gap between two ticks counts as sleep.
 */

const TICK_MS = 1_000;
/** A gap between ticks of up to this length counts as a busy host, not as sleep. */
const SLEEP_GAP_MS = 5_000;
/** The longest delay of a timer. Node fires a timer with a longer delay at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;

export class AwakeClock {
  /** Called after each sleep that this clock has detected from a gap between its ticks. */
  onSleep: (sleptMs: number) => void = () => undefined;
  #readAt: number | undefined;
  #sleptMs = 0;

  /** `countsSleep`: whether `performance.now` goes on during sleep. */
  constructor(private readonly countsSleep: boolean) {}

  /** Milliseconds from an arbitrary start. */
  now(): number {
    const now = performance.now();
    if (!this.countsSleep) return now;
    if (this.#readAt === undefined) setInterval(() => this.now(), TICK_MS).unref();
    const gapMs = now - (this.#readAt ?? now);
    this.#readAt = now;
    if (gapMs > SLEEP_GAP_MS) {
      this.#sleptMs += gapMs - TICK_MS;
      this.onSleep(gapMs - TICK_MS);
    }
    return now - this.#sleptMs;
  }

  /** Like `setTimeout`, but counts only the time awake, and accepts any delay. Returns a function that cancels it. */
  after(ms: number, run: () => void): () => void {
    const dueAt = this.now() + ms;
    let timer: NodeJS.Timeout;
    const wait = (waitMs: number): void => {
      const sleptBefore = this.#sleptMs;
      const check = (): void => {
        const leftMs = dueAt - this.now();
        // Wait again only if the host has slept or the delay was capped. Otherwise trust the timer, so that a test can
        // fake timers without faking this clock.
        const isEarly = waitMs > MAX_TIMER_MS || this.#sleptMs > sleptBefore;
        if (isEarly && leftMs > 0) wait(leftMs);
        else run();
      };
      timer = setTimeout(check, Math.min(waitMs, MAX_TIMER_MS));
    };
    wait(ms);
    return () => clearTimeout(timer);
  }
}

export const awakeClock: AwakeClock = new AwakeClock(process.platform === 'darwin');
