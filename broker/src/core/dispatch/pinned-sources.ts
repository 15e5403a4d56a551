/**
 * Replaces a session's pinned sources with copies before one of its jobs goes to an executor that does not support
 * pins. A pin is a symbolic link, which the workspace of every SDK refuses. No job of the session starts meanwhile.
 */

import { fullDiskCode, leavesSourcesUnchanged } from '@reelhost/protocol/internal';
import { endsSession, type Job, moveJob, TASK_FAILED } from '../model/job.js';
import { attributesOf, type Peer } from '../model/peer.js';
import type { Session } from '../model/session.js';
import { type Core, log } from '../state.js';
import { applyTransition, jobDue } from './settlement.js';

/** Whether the pins of a job's session must be replaced with copies before the job goes to this executor. */
export function needsCopies(core: Core, job: Job, peer: Peer): boolean {
  const session = sessionOf(core, job);
  if (session === undefined) return false;
  if (session.awaitsCopies !== null) return true;
  return !endsSession(job) && !knowsPins(peer, session.task) && core.world.hasPins(session.id);
}

/** Makes a job wait until its session's pins are copied. The caller has removed it from its lane. */
export function awaitCopies(core: Core, job: Job): void {
  const session = sessionOf(core, job) as Session;
  if (session.awaitsCopies === null) core.effects.push({ kind: 'unpinSession', sessionId: session.id, jobId: job.id });
  session.awaitsCopies = job;
  moveJob(job, 'scheduled');
}

function sessionOf(core: Core, { definition: { sessionId } }: Job): Session | undefined {
  return sessionId === null ? undefined : core.sessions.get(sessionId);
}

/**
 * Lets a session's waiting job continue once the session's pins have been replaced with copies. If the copying failed
 * with `errorCode`, the job `jobId` that needed the copies fails. If that job was cancelled meanwhile and another one
 * waits instead, the other job is queued again.
 */
export function sessionUnpinned(core: Core, sessionId: string, jobId: string, errorCode: string | null): void {
  if (errorCode !== null) log(core, 'warn', 'session.unpin_failed', { sessionId, code: errorCode });
  const session = core.sessions.get(sessionId);
  if (session === undefined) return;
  const job = session.awaitsCopies;
  session.awaitsCopies = null;
  if (job?.state !== 'scheduled') return;
  if (errorCode === null || job.id !== jobId) return jobDue(core, job);
  const type = fullDiskCode({ code: errorCode }) !== undefined ? 'disk_full' : 'internal_error';
  const message = `the session's cached sources could not be copied for this op (${errorCode})`;
  applyTransition(core, job, { to: 'discarded', error: { type, message, retryable: true, code: TASK_FAILED } });
}

/**
 * Whether an executor may pin sources in this session. Only a gateway's session qualifies, because a local client, in
 * any queue, could write to a staged file and so change the cached source through the pin.
 */
export function mayPin(session: Session, peer: Peer): boolean {
  return leavesSourcesUnchanged(JSON.parse(session.labels)) && knowsPins(peer, session.task);
}

function knowsPins(peer: Peer, task: string): boolean {
  return attributesOf(peer, task)['knowsPins'] === true;
}
