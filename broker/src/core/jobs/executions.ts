/** The life of executions. Each one occupies a slot of its executor, its session, and a place in its queue. */

import type { Execution } from '../model/execution.js';
import { type Job, reservationOf } from '../model/job.js';
import { release } from '../model/session.js';
import { type Core, isDead, push } from '../state.js';
import { awaitEnd, hasStoppingSteps, keepLeftover, keepQueueSlot, releaseHold, takeHold } from './holds.js';
import { probeStart } from './start-probe.js';

/** An execution starts, or is restored after a restart. It takes its slot, its session and its place in the queue. */
export function beginExecution(core: Core, execution: Execution): void {
  const { job, session, connection } = execution;
  const { queue, sessionId } = job.definition;
  job.execution = execution;
  job.startedAt = execution.startedAt;
  core.executions.set(execution.executionId, execution);
  if (connection !== null) connection.inFlight++;
  if (execution.terms.needs !== null) takeHold(core, execution);
  if (session !== null) session.runningExecution = execution;
  if (sessionId === null) core.executing.set(queue, (core.executing.get(queue) ?? 0) + 1);
}

/** Separates a job from its execution. If the executor is away, the execution ends now. */
export function detachExecution(core: Core, job: Job): void {
  const execution = executionOf(core, job);
  job.execution = null;
  if (execution === null) return;
  execution.phase = 'detached';
  execution.timeLimit?.cancel();
  if (execution.connection === null) freeExecution(core, execution, hasEnded(core, execution));
  else keepLeftover(core, execution);
}

/** An execution has its outcome, but its work goes on. It leaves its session, which may take the next job. */
export function outlastJob(core: Core, execution: Execution): void {
  if (execution.session !== null) execution.session.runningExecution = null;
  execution.session = null;
  keepQueueSlot(core, keepLeftover(core, execution), execution.job.definition.queue);
}

export function executionOf(core: Core, job: Job): Execution | null {
  return job.execution === null ? null : (core.executions.get(job.execution.executionId) ?? null);
}

/** Whether an execution without a connection has certainly ended. An absent executor may still work. */
export function hasEnded(core: Core, execution: Execution): boolean {
  return !execution.extension || isDead(core, execution.pid, execution.terms.mark);
}

/** Whether its executor is away, but not yet for longer than a healthy one may take to reconnect. */
export function isInResumeWindow(core: Core, { awaySince }: Execution): boolean {
  return awaySince !== null && core.now.mono < awaySince + core.settings.resumeWindowMs;
}

/** False also for a job that died with its host, and waits for the next one to decide how it continues. */
export function runsNow(core: Core, job: Job): boolean {
  const execution = core.isBorrowed ? executionOf(core, job) : null;
  return execution === null ? job.state === 'executing' : !hasEnded(core, execution);
}

/** Frees slot and session, and answers the requests that waited for the end. `stopped`: it runs no more. */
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
  // With a connection, the executor itself has reported the end.
  if (connection !== null) releaseHold(core, execution.executionId);
  else {
    const hold = keepLeftover(core, execution);
    // Whoever closes the session asks again, and must learn when the absent executor has stopped.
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
  } else core.records.sessions.add(session); // It was closed over this execution.
}

/** Asks the executor to stop. It may be away or ignore the request. */
export function stopExecution(
  core: Core,
  execution: Pick<Execution, 'connection' | 'executionId'>,
  reason: 'cancel' | 'timeout' | 'session_closed',
): void {
  const peer = execution.connection;
  if (peer === null) return;
  const why = peer.extension ? `,"reason":"${reason}"` : '';
  const id = execution.executionId;
  push(core, peer, 'cancel_execution', `,"reservation_id":"${reservationOf(id)}","execution_id":"${id}"${why}`);
  if (!peer.extension) probeStart(core, peer, id);
}
