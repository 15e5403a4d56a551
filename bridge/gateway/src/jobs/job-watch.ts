/**
 * Requests that wait for the end of a job. They hear at once what happens here. Jobs that end through another gateway
 * are looked up together, once a second.
 */
import type { GatewayClock } from '../clock.js';
import type { Store } from '../store/store.js';

export class JobWatch {
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(
    private readonly store: Store,
    private readonly clock: GatewayClock,
  ) {}

  /** Resolves at the next change of a job, at `until`, or when the gateway stops. */
  async change(jobId: string, until: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const waiting = this.#waiting.get(jobId) ?? new Set();
      this.#waiting.set(jobId, waiting);
      const done = (): void => {
        stopTimer();
        waiting.delete(done);
        if (waiting.size === 0 && this.#waiting.get(jobId) === waiting) this.#waiting.delete(jobId);
        resolve();
      };
      const stopTimer = this.clock.at(until, done);
      waiting.add(done);
    });
  }

  changed(jobId: string): void {
    for (const done of [...(this.#waiting.get(jobId) ?? [])]) done();
  }

  /** Looks for jobs that ended elsewhere. */
  async look(): Promise<void> {
    if (this.#waiting.size === 0) return;
    for (const jobId of await this.store.jobs.ended([...this.#waiting.keys()])) this.changed(jobId);
  }

  stop(): void {
    for (const jobId of [...this.#waiting.keys()]) this.changed(jobId);
  }
}
