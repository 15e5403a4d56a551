/**
 * A pinned source is a symbolic link, which the workspace of every SDK refuses. So before a job of a session goes to an
 * executor that does not know pins, the broker turns them into copies. No job of the session starts meanwhile.
 */

import { fullDiskCode, leavesSourcesUnchanged } from '@reelhost/protocol/internal';
import { endsSession, type Job, moveJob, TASK_FAILED } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Session } from '../model/session.js';
import { type Core, log } from '../state.js';
import { applyTransition, jobDue } from './settlement.js';

/** Whether a job must wait for copies before it goes to this executor. */
export function needsCopies(core: Core, job: Job, peer: Peer): boolean {
  const session = sessionOf(core, job);
  if (session === undefined) return false;
  if (session.awaitsCopies !== null) return true;
  return !endsSession(job) && !knowsPins(peer, session.task) && core.world.hasPins(session.id);
}

/** Holds a job that {@link needsCopies} and has left its lane. */
export function awaitCopies(core: Core, job: Job): void {
  const session = sessionOf(core, job) as Session;
  if (session.awaitsCopies === null) core.effects.push({ kind: 'unpinSession', sessionId: session.id, jobId: job.id });
  session.awaitsCopies = job;
  moveJob(job, 'scheduled');
}

function sessionOf(core: Core, { definition: { sessionId } }: Job): Session | undefined {
  return sessionId === null ? undefined : core.sessions.get(sessionId);
}

/** `jobId` needed the copies. It may have been cancelled since, and another job may wait in its place. */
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

/** A local client may write to a staged file, in any queue, and would change the cached source through a pin. */
export function mayPin(session: Session, peer: Peer): boolean {
  return leavesSourcesUnchanged(JSON.parse(session.labels)) && knowsPins(peer, session.task);
}

function knowsPins(peer: Peer, task: string): boolean {
  return (JSON.parse(peer.tasks.get(task)?.attributes.text ?? '{}') as { knowsPins?: unknown }).knowsPins === true;
}
