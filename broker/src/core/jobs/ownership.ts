/**
 * Separates the host's owner from other users of a shared socket. Only the owner serves the owner's commands, and a job
 * that another user had a part in is marked, so that no command takes a value from it. docs/security.md.
 */
import { hasCommandOrder } from '@reelhost/protocol/internal';
import { findJob } from '../lookup.js';
import type { ForeignPart, Job, JobError } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';

/** `reelhost up` names the executor of a `[[task]]` or of queued commands `task:NAME`. */
export function mayOffer(core: Core, peer: Peer, task: string): boolean {
  return !peer.isForeign || !core.policy.executors.has(`task:${task}`);
}

export function mayServe(core: Core, peer: Peer, { id, definition }: Job): boolean {
  return !peer.isForeign || (!hasCommandOrder(id) && mayOffer(core, peer, definition.task));
}

/** Shows the owner a dead executor's last lines. A client within a job could print them, and so send them to a gateway. */
export function errorFor(peer: Peer, error: JobError): JobError {
  if (error.stderr === undefined || peer.isForeign || peer.withinJob !== null) return error;
  return { ...error, traceback: error.stderr };
}

/** The same for a job's outcome. That of a session's job is meant for a gateway. */
export function outcomeErrorFor(peer: Peer, { error, definition }: Job): JobError | null {
  return error === null || definition.sessionId !== null ? error : errorFor(peer, error);
}

/** The CLI of 0.3.0 uses the shared socket, so its claim of an order counts too. */
export function isForeignSubmitter(core: Core, peer: Peer, jobId: string): boolean {
  return peer.isForeign && !(hasCommandOrder(jobId) && core.world.takeClaim(jobId));
}

/** The first part stays, unless a retry could clear it. */
export function markForeign(core: Core, job: Job, part: ForeignPart): void {
  if (job.foreign !== null && !(job.foreign === 'dependency' && part === 'served')) return;
  job.foreign = part;
  core.records.jobs.add(job);
}

/** What a retry keeps: the definition is the same, and the output of earlier runs is still there. */
export function foreignAfterRetry({ foreign, attempt }: Job): ForeignPart | null {
  return foreign === 'cancelled' || (foreign === 'dependency' && attempt === 0) ? null : foreign;
}

/**
 * Call it when a job starts or fails because of a dependency. An executor may pass on what a dependency has given it,
 * but a job with an order takes no value from a foreign one.
 */
export function inheritForeign(core: Core, job: Job): void {
  if (job.state === 'executing' && hasCommandOrder(job.id)) return;
  for (const id of job.definition.after) {
    const parent = findJob(core, id);
    if (parent !== null && parent !== 'expired' && parent.foreign !== null) return markForeign(core, job, 'dependency');
  }
}
