/**
 * Remembers each job's failed run, so that the run can be told when a later attempt begins. A run is remembered only
 * while something, such as unfinished asynchronous code of its handler, refers to it.
 */
import type { Run } from './run.js';

export class FailedRuns {
  readonly #byJob = new Map<string, WeakRef<Run>>();
  readonly #collected = new FinalizationRegistry<string>((jobId) => {
    if (this.#byJob.get(jobId)?.deref() === undefined) this.#byJob.delete(jobId);
  });

  add(jobId: string, run: Run): void {
    this.#byJob.set(jobId, new WeakRef(run));
    this.#collected.register(run, jobId);
  }

  /** Marks the job's failed run, if any, as having a successor. Call it when a new run of the job begins. */
  supersede(jobId: string): void {
    const earlier = this.#byJob.get(jobId)?.deref();
    if (earlier !== undefined) earlier.hasSuccessor = true;
    this.#byJob.delete(jobId);
  }
}
