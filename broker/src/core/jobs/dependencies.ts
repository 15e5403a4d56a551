/**
 * The graph of `after`. A job can only name jobs that exist, so there is no cycle. The journal keeps a job as long as
 * one that names it has not succeeded.
 */
import { findDurableJob } from '../lookup.js';
import { hasFailed, type Job } from '../model/job.js';
import type { Core } from '../state.js';

/** Why a job cannot wait for these jobs, or undefined. */
export function dependencyFault(core: Core, after: readonly string[]): string | undefined {
  for (const id of after) {
    const parent = findDurableJob(core, id);
    if (parent === null) return `after names job ${id}, which does not exist or is no longer kept`;
    if (parent === 'expired' || parent.definition.sessionId !== null)
      return `after names job ${id}, which belongs to a session`;
  }
  return undefined;
}

export function failedDependency(core: Core, job: Job): Job | null {
  for (const id of job.definition.after) {
    const parent = findDurableJob(core, id);
    if (parent !== null && parent !== 'expired' && hasFailed(parent)) return parent;
  }
  return null;
}

/** Lets a job wait for those of its dependencies that are unfinished. */
export function link(core: Core, job: Job): void {
  for (const id of job.definition.after) {
    const parent = core.jobs.get(id);
    if (parent === undefined) continue;
    parent.dependents ??= new Set();
    parent.dependents.add(job);
    job.blockers++;
  }
}

export function unlink(core: Core, job: Job): void {
  for (const id of job.definition.after) core.jobs.get(id)?.dependents?.delete(job);
  job.blockers = 0;
}
