/**
 * Finished jobs that are still in memory. Status polls and repeated enqueues for them need no disk. Number and bytes
 * are bounded; the oldest job leaves first.
 */
import type { Job } from './job.js';

export class RecentJobs {
  readonly #jobs = new Map<string, Job>();
  #bytes = 0;

  constructor(
    private readonly maxJobs: number,
    private readonly maxBytes: number,
  ) {}

  get(id: string): Job | undefined {
    return this.#jobs.get(id);
  }

  values(): Iterable<Job> {
    return this.#jobs.values();
  }

  /** Adds a finished job. Jobs of an uncommitted batch must stay, so the caller trims after the commit. */
  add(job: Job): void {
    this.#jobs.set(job.id, job);
    this.#bytes += weight(job);
  }

  delete(id: string): void {
    const job = this.#jobs.get(id);
    if (job === undefined) return;
    this.#jobs.delete(id);
    this.#bytes -= weight(job);
  }

  trim(): void {
    for (const id of this.#jobs.keys()) {
      if (this.#jobs.size <= this.maxJobs && this.#bytes <= this.maxBytes) return;
      this.delete(id);
    }
  }
}

function weight(job: Job): number {
  return 512 + (job.args === null ? 0 : job.argsBytes) + (job.result === null ? 0 : job.resultBytes);
}
