/**
 * Separates the host's owner from other users of a shared socket. Only the owner's executors may run a private job
 * (see access.ts). A job that another user has influenced is marked as `foreign`, so that no command uses its result or
 * output. See docs/security.md.
 */
import { hasCommandOrder } from '@reelhost/protocol/internal';
import { findJob } from '../lookup.js';
import type { ForeignPart, Job, JobError } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';
import { isHostTask, isPrivate } from './access.js';

/** Whether a peer may be an executor for a task. {@link mayServe} also covers private jobs of other tasks. */
export function mayOffer(core: Core, peer: Peer, task: string): boolean {
  return !peer.isForeign || !isHostTask(core, task);
}

export function mayServe(core: Core, peer: Peer, job: Job): boolean {
  return !peer.isForeign || !isPrivate(core, job);
}

/**
 * Adds an error's `stderr` to it as a traceback, for the owner only. A client inside a job does not get it,
 * because it could print it and so send it to a gateway.
 */
export function errorFor(peer: Peer, error: JobError): JobError {
  if (error.stderr === undefined || peer.isForeign || peer.withinJob !== null) return error;
  return { ...error, traceback: error.stderr };
}

/**
 * Returns a job's error with the executor's stderr that {@link errorFor} allows this peer to see. A job in a session
 * never gets that stderr, because its outcome goes to a gateway.
 */
export function outcomeErrorFor(peer: Peer, { error, definition }: Job): JobError | null {
  return error === null || definition.sessionId !== null ? error : errorFor(peer, error);
}

/**
 * Whether a user other than the owner submits the job. The owner looks like another user on the shared socket if the
 * lookup of the user fails. The CLI then proves ownership by a file for the job's order, which `takeClaim` consumes.
 */
export function isForeignSubmitter(core: Core, peer: Peer, jobId: string): boolean {
  return peer.isForeign && !(hasCommandOrder(jobId) && core.world.takeClaim(jobId));
}

/**
 * Records in `job.foreign` how a user other than the owner has influenced the job. An existing value is kept, except
 * that `served` (that user's executor ran the job) replaces `dependency` (that user influenced a dependency). The
 * reason is that a retry may clear `dependency`, but never clears `served`.
 */
export function markForeign(core: Core, job: Job, part: ForeignPart): void {
  if (job.foreign !== null && !(job.foreign === 'dependency' && part === 'served')) return;
  job.foreign = part;
  core.records.jobs.add(job);
}

/**
 * Returns the value of `job.foreign` (how another user has influenced the job) for a retry. A retry keeps the job's
 * definition and the output of its earlier runs, so it keeps most values. It clears `cancelled`, and also `dependency`
 * if the job has made no attempt.
 */
export function foreignAfterRetry({ foreign, attempt }: Job): ForeignPart | null {
  return foreign === 'cancelled' || (foreign === 'dependency' && attempt === 0) ? null : foreign;
}

/**
 * Marks a job as influenced by another user (`foreign`) if one of its dependencies has that mark, because the job may
 * pass on that dependency's result. Call this when a job starts, or fails because of a dependency.
 *
 * A job that has an order, such as a queued command, is not marked when it starts. It never uses the result or output
 * of a marked dependency.
 */
export function inheritForeign(core: Core, job: Job): void {
  if (job.state === 'executing' && hasCommandOrder(job.id)) return;
  for (const id of job.definition.after) {
    const parent = findJob(core, id);
    if (parent !== null && parent !== 'expired' && parent.foreign !== null) return markForeign(core, job, 'dependency');
  }
}
