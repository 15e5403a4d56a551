/**
 * Begins executions, separates them from their jobs, and frees them. An execution occupies a slot of its executor. It
 * also occupies its session or, without one, counts towards its queue's concurrency limit.
 */

import type { Execution } from '../model/execution.js';
import { executorLabelOf, type Job, reservationOf } from '../model/job.js';
import { release } from '../model/session.js';
import { type Core, isDead, push } from '../state.js';
import { awaitEnd, hasStoppingSteps, keepLeftover, keepQueueSlot, releaseHold, takeHold } from './holds.js';
import { probeStart } from './start-probe.js';

/**
 * Registers a new or restored execution, which takes its executor's slot and its resources. It also occupies its
 * session or, without one, counts towards its queue's concurrency limit.
 */
export function beginExecution(core: Core, execution: Execution): void {
  const { job, session, connection } = execution;
  const { queue, sessionId } = job.definition;
  job.execution = execution;
  job.startedAt = execution.startedAt;
  job.lastUnits = execution.terms.units;
  job.lastExecutor = executorLabelOf(execution);
  core.executions.set(execution.executionId, execution);
  if (connection !== null) connection.inFlight++;
  if (execution.terms.needs !== null) takeHold(core, execution);
  if (session !== null) session.runningExecution = execution;
  if (sessionId === null) core.executing.set(queue, (core.executing.get(queue) ?? 0) + 1);
}

/** Separates a job from its execution. If the executor is disconnected, the execution ends now. */
export function detachExecution(core: Core, job: Job): void {
  const execution = executionOf(core, job);
  job.execution = null;
  if (execution === null) return;
  execution.phase = 'detached';
  execution.timeLimit?.cancel();
  if (execution.connection === null) freeExecution(core, execution, hasEnded(core, execution));
  else keepLeftover(core, execution);
}

/**
 * Keeps the resources and queue slot of an execution that has reported its outcome but is still working. If it belongs
 * to a session, frees that session for its next job.
 */
export function outlastJob(core: Core, execution: Execution): void {
  if (execution.session !== null) execution.session.runningExecution = null;
  execution.session = null;
  keepQueueSlot(core, keepLeftover(core, execution), execution.job.definition.queue);
}

export function executionOf(core: Core, job: Job): Execution | null {
  return job.execution === null ? null : (core.executions.get(job.execution.executionId) ?? null);
}

/**
 * Whether an execution whose executor is disconnected counts as ended. It does if the executor's process is dead, or if
 * the executor lacks the protocol extension `reelhost.1` and so cannot resume an execution. Any other executor may
 * still reconnect and report.
 */
export function hasEnded(core: Core, execution: Execution): boolean {
  return !execution.extension || isDead(core, execution.pid, execution.terms.mark);
}

/** Whether the execution's executor is disconnected, but still within the time that it may take to reconnect. */
export function isInResumeWindow(core: Core, { awaySince }: Execution): boolean {
  return awaySince !== null && core.now.mono < awaySince + core.settings.resumeWindowMs;
}

/**
 * Whether a job is running now. Its state alone can mislead in a temporary broker: a job that died with its host may
 * still be `executing`, because what happens to it is decided only when the host starts again.
 */
export function runsNow(core: Core, job: Job): boolean {
  const execution = core.isBorrowed ? executionOf(core, job) : null;
  return execution === null ? job.state === 'executing' : !hasEnded(core, execution);
}

/**
 * Frees an execution's slot and session, and answers the requests that waited for its end. `stopped` says whether the
 * work is known to have stopped.
 */
export function freeExecution(core: Core, execution: Execution, stopped: boolean): void {
  const { connection, job, session } = execution;
  if (connection !== null) {
    connection.inFlight--;
    connection.workedAt = core.now.mono;
  }
  execution.connection = null;
  core.executions.delete(execution.executionId);
  core.coordinators.delete(execution);
  if (hasStoppingSteps(core, execution.executionId)) keepLeftover(core, execution);
  // If the executor is connected, it has confirmed that the work has ended, so the resources are free.
  if (connection !== null) releaseHold(core, execution.executionId);
  else {
    const hold = keepLeftover(core, execution);
    // Link the hold to the session, so that a repeated `close_session` learns when the work has stopped.
    if (!stopped && (session?.state === 'closing' || session?.state === 'closed')) hold.sessionId = session.id;
    awaitEnd(core, hold, execution.awaySince ?? core.now.mono);
  }
  execution.timeLimit?.cancel();
  execution.away?.cancel();
  core.dispatchWanted = true;
  if (job.execution === execution) job.execution = null;
  for (const answer of execution.cancels) answer(execution, stopped);
  if (session === null) return;
  session.stopped = stopped;
  if (session.runningExecution === execution) {
    session.runningExecution = null;
    release(session);
  } else core.records.sessions.add(session); // The session was closed while this execution still ran.
}

/**
 * Sends `cancel_execution`, unless the executor is disconnected. The executor may ignore the request. With `kill`, the
 * job's programs get no time to stop.
 */
export function stopExecution(
  core: Core,
  execution: Pick<Execution, 'connection' | 'executionId'>,
  reason: 'cancel' | 'timeout' | 'session_closed',
  kill = false,
): void {
  const peer = execution.connection;
  if (peer === null) return;
  const why = peer.extension ? `,"reason":"${reason}"${kill ? ',"kill":true' : ''}` : '';
  const id = execution.executionId;
  push(core, peer, 'cancel_execution', `,"reservation_id":"${reservationOf(id)}","execution_id":"${id}"${why}`);
  if (!peer.extension) probeStart(core, peer, id);
}
