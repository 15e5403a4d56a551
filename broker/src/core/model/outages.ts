/**
 * Implements Tay's availability gates. Jobs name a service by their `availability_key`. When a job fails with
 * `DependencyUnavailable`, the service has an outage: that job, the probe, keeps retrying, and the others wait. Nothing
 * is stored, because the errors of the jobs show an outage after a restart.
 */
import type { Job, JobError } from './job.js';

interface Outage {
  /** The jobs that wait for the service to come back. Only the first one keeps retrying, to test the service. */
  readonly jobs: Set<Job>;
  failedProbes: number;
}

export function meansOutage(job: Job, error: JobError | null): boolean {
  return job.definition.availabilityKey !== undefined && error?.type === 'DependencyUnavailable';
}

/** The external services that are down, by `availability_key`. */
export class Outages {
  readonly #byKey = new Map<string | undefined, Outage>();

  /**
   * Records that a job has failed because its service is down.
   * @returns how many tests of the service have failed during this outage
   */
  report(job: Job): number {
    const key = job.definition.availabilityKey;
    const outage = this.#byKey.get(key) ?? { jobs: new Set(), failedProbes: 0 };
    this.#byKey.set(key, outage);
    outage.jobs.add(job);
    if (probeOf(outage) === job) outage.failedProbes++;
    return outage.failedProbes;
  }

  /**
   * If the service that `job` needs is down, returns the other job that keeps retrying it. `job` must wait meanwhile.
   */
  probeBefore(job: Job): Job | undefined {
    const probe = probeOf(this.#of(job));
    return probe === job ? undefined : probe;
  }

  /** Adds a job to the outage of the service that it needs, so that it is woken when the outage ends. */
  hold(job: Job): void {
    this.#of(job)?.jobs.add(job);
  }

  /** Ends the outage of the service that a job needs. @returns the jobs that have waited for that service */
  end(job: Job): Iterable<Job> {
    const jobs = this.#of(job)?.jobs ?? [];
    this.#byKey.delete(job.definition.availabilityKey);
    return jobs;
  }

  /**
   * Removes a failed or cancelled job from those that wait for an unavailable service.
   * @returns the first remaining job, whose retries test whether that service is back
   */
  leave(job: Job): Job | undefined {
    const outage = this.#of(job);
    outage?.jobs.delete(job);
    if (outage?.jobs.size === 0) this.end(job);
    return probeOf(outage);
  }

  #of(job: Job): Outage | undefined {
    return this.#byKey.get(job.definition.availabilityKey);
  }
}

function probeOf(outage: Outage | undefined): Job | undefined {
  return outage?.jobs.values().next().value;
}
