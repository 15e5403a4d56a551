/**
 * Maintains the dependency graph of `after`. A job can only name jobs that exist, so there is no cycle. The journal
 * keeps a job as long as any of its dependents has not succeeded.
 *
 * A job with `run_if` is a cleanup job. It waits until all its dependencies have ended, and never runs at the same time
 * as their work.
 */
import { findDurableJob, findJob } from '../lookup.js';
import { hasFailed, isSkipped, type Job } from '../model/job.js';
import type { Core } from '../state.js';

/** Returns an error message if one of the jobs in `after` cannot be a dependency, and otherwise undefined. */
export function dependencyFault(core: Core, after: readonly string[]): string | undefined {
  for (const id of after) {
    const parent = findDurableJob(core, id);
    if (parent === null || parent === 'expired')
      return `after names job ${id}, which does not exist or is no longer kept`;
    if (parent.definition.sessionId !== null) return `after names job ${id}, which belongs to a session`;
  }
  return undefined;
}

/** The dependency whose failure keeps a job from running, or null. */
export function failedDependency(core: Core, job: Job): Job | null {
  if (job.definition.runIf !== undefined) return null;
  for (const id of job.definition.after) {
    const parent = findDurableJob(core, id);
    if (parent !== null && parent !== 'expired' && hasFailed(parent)) return parent;
  }
  return null;
}

/** Whether to skip a job whose dependencies have all ended. A job is never skipped between its automatic retries. */
export function isNeedless(core: Core, job: Job): boolean {
  const { after, runIf } = job.definition;
  if (after.length === 0 || runIf === 'always' || job.attempt > job.spentAttempts || job.state === 'retryable')
    return false;
  const parents = after.map((id) => findJob(core, id)).filter((parent) => parent !== null && parent !== 'expired');
  return runIf === 'failure' ? !parents.some(hasFailed) : parents.some(isSkipped);
}

/**
 * Returns the ids of the jobs that a cleanup job (`run_if`) cleans up after. These are its dependencies. If one of them
 * ended as `dependency_failed`, that job's dependencies are included too, and so on.
 */
export function cleansUpAfter(core: Core, { definition }: Job): Set<string> {
  const ids = new Set(definition.runIf === undefined ? [] : definition.after);
  for (const id of ids) {
    const parent = findJob(core, id);
    if (parent === null || parent === 'expired' || parent.error?.type !== 'dependency_failed') continue;
    for (const earlier of parent.definition.after) ids.add(earlier);
  }
  return ids;
}

/**
 * Lets a job wait for those of its dependencies that are unfinished, and records it with the script that has submitted
 * it. Call it again when a dependency is retried.
 */
export function link(core: Core, job: Job): void {
  const script = core.jobs.get(job.fromJob ?? '');
  if (script !== undefined) script.submitted = (script.submitted ?? new Set<Job>()).add(job);
  for (const id of job.definition.after) {
    const parent = core.jobs.get(id);
    if (parent === undefined || parent.dependents?.has(job) === true) continue;
    parent.dependents ??= new Set();
    parent.dependents.add(job);
    job.blockers++;
  }
}

export function unlink(core: Core, job: Job): void {
  for (const id of job.definition.after) core.jobs.get(id)?.dependents?.delete(job);
  job.blockers = 0;
}

/** Returns a function that lists a job's dependents, except those that had succeeded at the last commit. */
export function dependentsFinder(core: Core): (parentId: string) => Generator<Job> {
  // The jobs of the current commit batch are not in the journal yet.
  const unwritten = [...core.records.jobs].filter((job) => !job.stored && job.definition.after.length > 0);
  return function* (parentId) {
    const fresh = unwritten.filter((job) => job.definition.after.includes(parentId)).map((job) => job.id);
    for (const id of [...core.archive.dependentsOf(parentId), ...fresh]) {
      const job = findDurableJob(core, id);
      if (job !== null && job !== 'expired') yield job;
    }
  };
}
