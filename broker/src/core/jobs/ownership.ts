/**
 * Separates the host's owner from other users of a shared socket. Only the owner's executors may run the owner's
 * commands. A job that another user has influenced is marked as `foreign`, so that no command uses its result or
 * output. See docs/security.md.
 */
import { hasCommandOrder, LOCAL_RUN_TASK } from '@reelhost/protocol/internal';
import { findJob } from '../lookup.js';
import type { ForeignPart, Job, JobError } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';

/**
 * Whether a peer may be an executor for a task. Another user's peer may not if the policy has an executor named
 * `task:NAME` for that task, as it has for each `[[task]]` table. {@link mayServe} adds the rule for queued commands.
 */
export function mayOffer(core: Core, peer: Peer, task: string): boolean {
  return !peer.isForeign || !core.policy.executors.has(`task:${task}`);
}

/**
 * Whether a peer may run a job. Besides the rule of {@link mayOffer}, only the owner's peers may run a job that has an
 * order, such as a queued command.
 */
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

/** Whether a new job of another user would run the owner's encode, whose order can outlast its job in the journal. */
export function takesOwnersEncode(core: Core, peer: Peer, task: string, jobId: string): boolean {
  return peer.isForeign && task === LOCAL_RUN_TASK && core.world.hasEncodeOrder(jobId);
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
