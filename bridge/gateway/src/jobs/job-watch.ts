/**
 * Wakes the requests that wait for a job to start or end. A change at this gateway wakes them at once. Changes at other
 * replicas are polled once a second.
 */
import type { GatewayClock } from '../clock.js';
import type { Store } from '../store/store.js';

/** The prefix of the keys in `JobWatch` for requests that wait for a job's start as well as its end. */
const START = 'start/';

export class JobWatch {
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(
    private readonly store: Store,
    private readonly clock: GatewayClock,
  ) {}

  /**
   * Resolves when the job ends or returns to the queue, at the time `until`, or when the gateway stops. With `orStart`,
   * it also resolves when the job starts.
   */
  async change(jobId: string, until: number, orStart = false): Promise<void> {
    const key = orStart ? START + jobId : jobId;
    await new Promise<void>((resolve) => {
      const waiting = this.#waiting.get(key) ?? new Set();
      this.#waiting.set(key, waiting);
      const done = (): void => {
        stopTimer();
        waiting.delete(done);
        if (waiting.size === 0 && this.#waiting.get(key) === waiting) this.#waiting.delete(key);
        resolve();
      };
      const stopTimer = this.clock.at(until, done);
      waiting.add(done);
    });
  }

  changed(jobId: string): void {
    this.#wake(jobId);
    this.started(jobId);
  }

  started(jobId: string): void {
    this.#wake(START + jobId);
  }

  /** Polls the database, and wakes the requests whose jobs have started or ended at another replica. */
  async look(): Promise<void> {
    const keys = [...this.#waiting.keys()];
    const ends = keys.filter((key) => !key.startsWith(START));
    const starts = keys.filter((key) => key.startsWith(START)).map((key) => key.slice(START.length));
    if (ends.length > 0) for (const jobId of await this.store.jobs.ended(ends)) this.changed(jobId);
    if (starts.length > 0) for (const jobId of await this.store.jobs.ended(starts, true)) this.started(jobId);
  }

  stop(): void {
    for (const key of [...this.#waiting.keys()]) this.#wake(key);
  }

  #wake(key: string): void {
    for (const done of [...(this.#waiting.get(key) ?? [])]) done();
  }
}
