/** Caches a reading of the database that all viewers share. It is made on demand and kept for at least a second. */
import type { Context } from '../context.js';

const KEPT_MS = 1_000;
/**
 * The maximum fraction of the gateway's time that is spent on one kind of reading: the longer one takes, the longer it
 * is cached. This limits the load, because a large fleet is slow to read and anybody may request the metrics.
 */
const MOST_OF_TIME = 0.1;

export class SharedReading<T> {
  #latest: Promise<T> | undefined;

  constructor(
    private readonly clock: Context['clock'],
    private readonly read: () => Promise<T>,
  ) {}

  /** Returns the cached reading, or makes a new one. */
  now(): Promise<T> {
    if (this.#latest === undefined) {
      const begun = performance.now();
      const latest = this.read();
      this.#latest = latest;
      const forget = (): void => {
        if (this.#latest === latest) this.#latest = undefined;
      };
      latest.then(() => {
        const keptMs = Math.max(KEPT_MS, (performance.now() - begun) / MOST_OF_TIME);
        this.clock.at(this.clock.now() + keptMs, forget);
      }, forget);
    }
    return this.#latest;
  }

  discard(): void {
    this.#latest = undefined;
  }
}
