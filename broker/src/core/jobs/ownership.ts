/**
 * Separates the host's owner from other users of a shared socket. Only the owner serves the owner's commands, and a job
 * that another user had a part in is marked, so that no command takes a value from it. docs/security.md.
 */
import { hasCommandOrder } from '@reelhost/protocol/internal';
import { findJob } from '../lookup.js';
import type { ForeignPart, Job, JobError } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';

/**
 * Whether a peer may serve a task. Only the owner may serve a `[[task]]` or queued commands, whose executor
 * `reelhost up` names `task:NAME`.
 */
export function mayOffer(core: Core, peer: Peer, task: string): boolean {
  return !peer.isForeign || !core.policy.executors.has(`task:${task}`);
}

export function mayServe(core: Core, peer: Peer, { id, definition }: Job): boolean {
  return !peer.isForeign || (!hasCommandOrder(id) && mayOffer(core, peer, definition.task));
}

/**
 * Adds a dead executor's last stderr lines to an error, for the owner only. A client inside a job does not get them,
 * because it could print them and so send them to a gateway.
 */
export function errorFor(peer: Peer, error: JobError): JobError {
  if (error.stderr === undefined || peer.isForeign || peer.withinJob !== null) return error;
  return { ...error, traceback: error.stderr };
}

/** Applies {@link errorFor} to a job's outcome, except in a session, whose outcomes go to a gateway. */
export function outcomeErrorFor(peer: Peer, { error, definition }: Job): JobError | null {
  return error === null || definition.sessionId !== null ? error : errorFor(peer, error);
}

/**
 * Whether another user submits the job. The owner's CLI of 0.3.0 uses the shared socket, so a claim file for the job's
 * order also proves ownership.
 */
export function isForeignSubmitter(core: Core, peer: Peer, jobId: string): boolean {
  return peer.isForeign && !(hasCommandOrder(jobId) && core.world.takeClaim(jobId));
}

/**
 * Records how another user has influenced a job. The first value stays, except that `served` replaces `dependency`,
 * which a retry could clear.
 */
export function markForeign(core: Core, job: Job, part: ForeignPart): void {
  if (job.foreign !== null && !(job.foreign === 'dependency' && part === 'served')) return;
  job.foreign = part;
  core.records.jobs.add(job);
}

/**
 * Returns the job's `foreign` value after a retry. Another user's influence stays if it is in the definition or in the
 * output of earlier runs, because a retry keeps both.
 */
export function foreignAfterRetry({ foreign, attempt }: Job): ForeignPart | null {
  return foreign === 'cancelled' || (foreign === 'dependency' && attempt === 0) ? null : foreign;
}

/**
 * Marks a job as foreign if a dependency is foreign, because its executor may pass on that dependency's result. A
 * starting job with a stored order is exempt, because it takes no value from a foreign dependency. Call this when a job
 * starts, or fails because of a dependency.
 */
export function inheritForeign(core: Core, job: Job): void {
  if (job.state === 'executing' && hasCommandOrder(job.id)) return;
  for (const id of job.definition.after) {
    const parent = findJob(core, id);
    if (parent !== null && parent !== 'expired' && parent.foreign !== null) return markForeign(core, job, 'dependency');
  }
}
