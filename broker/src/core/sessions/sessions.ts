/**
 * Opens and closes sessions, and detects pinned sessions that have lost their executor. See
 * docs/reference/local-protocol.md, Sessions.
 *
 * Closing a session ends its job, then removes its directory, and then answers the waiting requests. A pinned session
 * belongs to one process, which may reconnect. Another process with the same runtime id cannot take it over.
 */

import { fileErrorMessage, fullDiskCode } from '@reelhost/protocol/internal';
import { applyTransition, brokerError } from '../dispatch/settlement.js';
import { sessionEnded } from '../jobs/end-watch.js';
import { executionOf, stopExecution } from '../jobs/executions.js';
import { findSession } from '../lookup.js';
import { isFinal } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { isBusy, Session, sessionText, unusableSession } from '../model/session.js';
import { refuseNewWork } from '../new-work.js';
import { startForSession } from '../sharing/standby.js';
import { after, type Core, isDead, log, type RequestOf, refuse, refuseFull, reply } from '../state.js';

/** Handles `open_session`, which may be repeated. The directory is created before the session is committed. */
export function openSession(core: Core, peer: Peer, request: RequestOf<'open_session'>): void {
  const { session_id: id, task } = request;
  const { maxSessions } = core.settings;
  const known = findSession(core, id);
  if (known !== null) {
    const fault = unusableSession(known, task);
    if (fault !== null) return refuse(core, peer, request, ...fault);
    if (ownerOf(known.labels) !== request.labels['owner']) {
      return refuse(core, peer, request, 'session_conflict', `session ${id} belongs to another owner`);
    }
  } else if (refuseNewWork(core, peer, request, true)) return;
  // At `max_sessions`, close the session that has been without its executor the longest, rather than refuse a new one.
  else if (core.sessions.size >= maxSessions && !forgetOldestLost(core)) {
    return refuseFull(core, peer, request, 'sessions', `the broker holds ${maxSessions} sessions`);
  }
  try {
    core.world.makeDirectory(id);
  } catch (error) {
    const { code } = error as { readonly code?: string };
    log(core, 'error', 'session.directory_failed', { sessionId: id, code });
    const isFull = fullDiskCode(error) !== undefined;
    return refuse(core, peer, request, isFull ? 'disk_full' : 'unavailable', fileErrorMessage(error));
  }
  const session = known ?? new Session(id, task, JSON.stringify(request.labels), core.now.wall);
  if (known === null) {
    core.sessions.set(id, session);
    core.records.sessions.add(session);
    startForSession(core, task);
  }
  reply(core, peer, 'session_opened', request.request_id, `,"session":${sessionText(session, core.identity)}`);
}

function ownerOf(labels: string): string | undefined {
  return (JSON.parse(labels) as Record<string, string>)['owner'];
}

/** Handles `close_session`. The session accepts no further job, and the reply waits for a running job to stop. */
export function closeSession(core: Core, peer: Peer, request: RequestOf<'close_session'>): void {
  const { session_id: id } = request;
  const session = findSession(core, id);
  if (session === null) return refuse(core, peer, request, 'session_not_found', `there is no session ${id}`);
  if (session.state === 'closed')
    return reply(core, peer, 'session_closed', request.request_id, closedFields(core, session));
  peer.outstanding.add(request.request_id);
  session.closers.push(() => reply(core, peer, 'session_closed', request.request_id, closedFields(core, session)));
  if (request.reason !== undefined && session.state !== 'closing')
    session.labels = JSON.stringify({ ...JSON.parse(session.labels), closeReason: request.reason });
  beginClosing(core, session, request.grace_ms);
}

/** Makes a session refuse new jobs, cancels its current job, and waits at most `graceMs` for that job to stop. */
function beginClosing(core: Core, session: Session, graceMs: number): void {
  if (session.state === 'closing') return;
  session.state = 'closing';
  core.records.sessions.add(session);
  core.lostSessions.delete(session);
  session.lossTimer?.cancel();
  const job = session.running;
  if (job !== null && !isFinal(job.state)) {
    const execution = executionOf(core, job);
    applyTransition(core, job, { to: 'cancelled', error: brokerError('cancelled', 'the session was closed') });
    if (execution !== null) stopExecution(core, execution, 'session_closed');
  }
  if (session.runningExecution !== null) {
    session.graceTimer = after(core, graceMs, () => {
      // The grace period is over. Let the session's directory be removed even if the job may still be running.
      session.stopped = session.runningExecution === null;
      session.running = null;
      session.runningExecution = null;
    });
  }
  core.closing.add(session);
}

/** Removes the directories of closing sessions without running work. Runs at the end of each commit batch. */
export function continueClosing(core: Core): void {
  for (const session of core.closing) {
    if (isBusy(session) || session.awaitsCopies !== null) continue;
    core.closing.delete(session);
    session.graceTimer?.cancel();
    core.effects.push({ kind: 'removeSessionDirectory', sessionId: session.id });
  }
}

export function directoryRemoved(core: Core, sessionId: string): void {
  const session = core.sessions.get(sessionId);
  if (session === undefined || session.state !== 'closing') return;
  session.state = 'closed';
  session.closedAt = core.now.wall;
  core.records.sessions.add(session);
  core.sessions.delete(sessionId);
  sessionEnded(core, session);
  for (const answer of session.closers) answer();
}

function closedFields(core: Core, session: Session): string {
  return `,"session":${sessionText(session, core.identity)},"stopped":${session.stopped}`;
}

/**
 * The delay before the first check of whether a pinned session's executor has died. A killed process closes its sockets
 * a moment before it is gone.
 */
const FIRST_POLL_MS = 30;
const POLL_MS = 1000;

/** Whether a connection belongs to the executor of a pinned session. */
function isPinnedExecutor(peer: Peer, session: Session): boolean {
  return peer.runtimeId === session.runtimeId && peer.identity === session.runtimeIdentity;
}

/**
 * Waits up to `resume_window_ms` for a disconnected or unresponsive executor to return. Its pinned sessions are lost
 * after that time, or earlier if its process is found dead.
 */
export function watchPinnedSessions(core: Core, gone: Peer): void {
  for (const session of core.sessions.values()) {
    if (session.state === 'open' && isPinnedExecutor(gone, session)) watchPinned(core, session);
  }
}

export function watchPinned(core: Core, session: Session): void {
  session.lossTimer?.cancel();
  const until = core.now.mono + core.settings.resumeWindowMs;
  session.lossTimer = after(core, FIRST_POLL_MS, () => pollForRuntime(core, session, until));
}

/** Polls for a pinned session's executor. The session is lost if that process dies, or at `until` (monotonic ms). */
function pollForRuntime(core: Core, session: Session, until: number): void {
  for (const peer of core.peers.values()) {
    if (peer.silentSince === null && isPinnedExecutor(peer, session) && peer.tasks.has(session.task)) return;
  }
  if (isDead(core, session.runtimePid, session.runtimeMark) || core.now.mono >= until)
    return loseSession(core, session);
  const wait = Math.min(until - core.now.mono, POLL_MS);
  session.lossTimer = after(core, wait, () => pollForRuntime(core, session, until));
}

function loseSession(core: Core, session: Session): void {
  session.state = 'lost';
  session.lostAt = core.now.wall;
  core.records.sessions.add(session);
  log(core, 'warn', 'session.lost', { sessionId: session.id, runtimeId: session.runtimeId });
  const job = session.running;
  if (job !== null && !isFinal(job.state) && job.execution === null) {
    applyTransition(core, job, { to: 'discarded', error: brokerError('executor_lost') });
  }
  keepLost(core, session);
}

/**
 * Keeps a session that has lost its executor for at most `lost_session_ms`, and then closes it. Closes the oldest such
 * session at once if there are more than `max_lost_sessions`.
 */
export function keepLost(core: Core, session: Session): void {
  const { lostSessionMs, maxLostSessions } = core.settings;
  const age = Math.max(0, core.now.wall - (session.lostAt ?? core.now.wall));
  core.lostSessions.add(session);
  session.lossTimer = after(core, Math.max(0, lostSessionMs - age), () => forget(core, session));
  if (core.lostSessions.size > maxLostSessions) forgetOldestLost(core);
}

/** Closes the lost session that has been without its executor the longest. Returns false if no session is lost. */
function forgetOldestLost(core: Core): boolean {
  const [oldest] = core.lostSessions;
  if (oldest !== undefined) forget(core, oldest);
  return oldest !== undefined;
}

function forget(core: Core, session: Session): void {
  log(core, 'warn', 'session.forgotten', { sessionId: session.id, lostAt: session.lostAt });
  beginClosing(core, session, core.settings.sessionGraceMs);
}
