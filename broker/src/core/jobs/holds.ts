/**
 * Decides when the resources of an execution are free: when its executor reports, reconnects without the work, or is
 * dead and its programs are gone. A cancel, a timeout, a lost connection or a restart of the broker does not prove
 * that.
 *
 * A leftover is the hold of an execution that its job no longer waits for, but whose work may still run. Even an
 * execution without resources gets one, because a whole-host job must wait for it too. A parent's hold also lasts until
 * its steps have stopped, because they may use its resources without having requested them.
 */

import type { ResumeEntry } from '@reelhost/protocol';
import { findSession } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { Hold } from '../model/hold.js';
import { instanceIdOf } from '../model/identity.js';
import { type ExecutionTerms, reservationOf } from '../model/job.js';
import { isExecutorOf, type Peer } from '../model/peer.js';
import { usedMs } from '../model/run-clock.js';
import { timeoutOf } from '../model/run-limit.js';
import { after, type Core, hostTime, isDead, log } from '../state.js';

const POLL_MS = 200;
const KEPT_QUEUE_SLOT_MS = 30_000;

export function takeHold(core: Core, execution: Execution): Hold {
  const { executionId, job } = execution;
  const hold = core.holds.get(executionId) ?? new Hold(execution, job.id, job.definition.task, timeoutOf(execution));
  core.holds.set(executionId, hold);
  return hold;
}

/** Stores the execution's hold as a leftover, because the job has moved on while this work may still run. */
export function keepLeftover(core: Core, execution: Execution): Hold {
  const hold = takeHold(core, execution);
  hold.isLeftover = true;
  hold.leftAt ??= core.now.mono;
  core.records.holds.set(execution.executionId, hold);
  return hold;
}

/**
 * Keeps the queue slot of work that continues after reporting its outcome, because that work may still write the job's
 * files. The job's next attempt, its cleanup jobs and the next job of a full queue wait for it. That wait has a limit,
 * because the work may hang.
 */
export function keepQueueSlot(core: Core, hold: Hold, queue: string): void {
  hold.turnIn = queue;
  after(core, KEPT_QUEUE_SLOT_MS, () => {
    hold.turnIn = null;
    core.dispatchWanted = true;
  });
}

/** Whether the job's next attempt and cleanup jobs must still wait for this hold's work, or for that of its steps. */
export function delaysFollowers(core: Core, { run, turnIn, awaitsSteps }: Hold): boolean {
  if (turnIn !== null || !(run.terms.hasOutcome || awaitsSteps)) return true;
  return [...core.holds.values()].some(
    (step) => step.run.terms.parent === run.executionId && delaysFollowers(core, step),
  );
}

/** Whether a hold belongs to an execution of job `id` that has not reported its outcome yet. */
export function isUnreported({ jobId, run }: Hold, id: string): boolean {
  return jobId === id && !run.terms.hasOutcome;
}

export function releaseHold(core: Core, executionId: string): void {
  const hold = core.holds.get(executionId);
  if (hold === undefined) return;
  hold.timer?.cancel();
  if (hold.connection !== null) hold.connection.inFlight--;
  hold.connection = null;
  core.dispatchWanted = true;
  hold.awaitsSteps = hold.isLeftover && hasStoppingSteps(core, executionId);
  if (hold.awaitsSteps) return;
  if (hold.isLeftover) core.records.holds.set(executionId, null);
  core.holds.delete(executionId);
  recordSessionStopped(core, hold, true);
  const { parent = '' } = hold.run.terms;
  if (core.holds.get(parent)?.awaitsSteps === true) releaseHold(core, parent);
}

export function hasStoppingSteps(core: Core, executionId: string): boolean {
  for (const { run } of core.holds.values()) if (run.terms.parent === executionId) return true;
  return false;
}

/**
 * Whether anything waits for the execution to stop: the next user of its resources or slot, its parent job, or a
 * supervisor that enforces its time limit.
 */
export function isAwaited({ needs, parent, hasOutcome, limit }: ExecutionTerms): boolean {
  return needs !== null || parent !== undefined || hasOutcome === true || limit !== undefined;
}

/** Records in the hold's session, if it has one, whether the work has stopped. */
export function recordSessionStopped(core: Core, { sessionId }: Hold, stopped: boolean): void {
  const session = sessionId === null ? null : findSession(core, sessionId);
  if (session === null) return;
  session.stopped = stopped;
  core.records.sessions.add(session);
}

/**
 * Returns how much longer a hold restored from the journal is exempt from its executor's `timeout_sec`. The work may
 * have ended while the broker was down, and the executor needs time to report that. A hold without a known process gets
 * no grace, because it would expire before it could be reported as overdue.
 */
export function remainingGraceMs(core: Core, { run, leftAt, connection }: Hold): number {
  if (run.terms.limit === undefined || run.pid === null || leftAt !== null || connection !== null) return 0;
  return Math.max(0, core.startedAt + core.settings.resumeWindowMs - core.now.mono);
}

/**
 * Polls a hold whose executor or client has disconnected, and releases it when the work has stopped or its time is up.
 * If the broker cannot see the process, the hold ends one resume window after `disconnectedSince` (monotonic ms).
 */
export function awaitEnd(core: Core, hold: Hold, disconnectedSince = core.now.mono): void {
  const { executionId, runtimeId, pid, extension, clock, terms } = hold.run;
  hold.connection = null;
  if (terms.needs === null && !extension) return releaseHold(core, executionId);
  const elapsedMs = clock === null ? 0 : usedMs(clock, hostTime(core));
  const allowedMs = hold.timeoutMs + (terms.limit?.stopMs ?? 0);
  // Ignore `hasOutcome`, which only keeps a slot occupied, because a disconnected executor has no slots.
  const leftMs = isAwaited({ ...terms, hasOutcome: undefined })
    ? Math.max(remainingGraceMs(core, hold), allowedMs - elapsedMs)
    : 0;
  const until = (pid === null ? disconnectedSince : core.now.mono + leftMs) + core.settings.resumeWindowMs;
  const poll = (): void => {
    if (hasStopped(core, hold)) return releaseHold(core, executionId);
    if (core.now.mono < until) {
      hold.timer = after(core, POLL_MS, poll);
      return;
    }
    if (isAwaited(terms)) log(core, 'warn', 'hold.expired', { jobId: hold.jobId, runtimeId, peerPid: pid });
    // The hold has only expired, so do not record in its session that the work has stopped.
    hold.sessionId = null;
    releaseHold(core, executionId);
  };
  poll();
}

function hasStopped(core: Core, hold: Hold): boolean {
  const { pid, terms } = hold.run;
  const { mark, identity, outlives } = terms;
  if (pid === null || mark === null || !isDead(core, pid, mark)) return false;
  if (outlives && !hasSuccessor(core, hold)) return false;
  return !core.world.processes.hasLeftPrograms({ pid, mark }, instanceIdOf(identity));
}

/**
 * Whether an executor that connected after the execution began serves its task. If work can outlive its executor, as a
 * container does, the next executor removes that work before it registers the task.
 */
function hasSuccessor(core: Core, { task, run }: Hold): boolean {
  const since = (run.clock?.since ?? 0) - core.world.hostClockMs;
  return [...core.peers.values()].some((peer) => peer.tasks.has(task) && peer.connectedAt > since);
}

/**
 * Compares the holds of abandoned executions with the `resume` list of their reconnected executor, and releases those
 * whose work has ended. The executor reports the end of running work only on request. The broker requests that if
 * {@link isAwaited} is true, or the job has a session or steps. The other holds expire by themselves.
 */
export function reconcileLeftovers(core: Core, peer: Peer, entries: readonly ResumeEntry[]): void {
  for (const [id, hold] of core.holds) {
    if (core.executions.has(id) || hold.run.runtimeId !== peer.runtimeId) continue;
    const entry = entries.find((each) => each.execution_id === id && each.reservation_id === reservationOf(id));
    if (entry === undefined && !isExecutorOf(peer, hold.run)) continue;
    if (entry?.state !== 'running') {
      if (entry !== undefined || hold.connection === null) releaseHold(core, id);
    } else if (isAwaited(hold.run.terms) || hold.sessionId !== null || core.archive.countSteps(hold.jobId) > 0) {
      hold.timer?.cancel();
      if (hold.connection !== null) hold.connection.inFlight--;
      hold.connection = peer;
      peer.inFlight++;
    }
  }
}
