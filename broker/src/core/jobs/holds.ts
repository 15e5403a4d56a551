/**
 * Decides when the resources of an execution are free: when its executor reports, comes back without the work, or is
 * dead and its programs are gone. A cancel, a timeout, a lost connection and a restart of the broker prove none of these.
 *
 * An execution without resources has a hold only as a leftover, because a whole-host job must wait for it too.
 * A parent's hold also lasts until its steps have stopped: they may use its resources without having asked for them.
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

/** The job goes on without this execution, whose work may still run. */
export function keepLeftover(core: Core, execution: Execution): Hold {
  const hold = takeHold(core, execution);
  hold.isLeftover = true;
  hold.leftAt ??= core.now.mono;
  core.records.holds.set(execution.executionId, hold);
  return hold;
}

/**
 * Work that outlasts its outcome may still write the job's files. So the job's next attempt, its cleanups and the next
 * job of a full queue wait for it. That wait has a limit, because the work may hang.
 */
export function keepQueueSlot(core: Core, hold: Hold, queue: string): void {
  hold.turnIn = queue;
  after(core, KEPT_QUEUE_SLOT_MS, () => {
    hold.turnIn = null;
    core.dispatchWanted = true;
  });
}

/** Whether the next attempt and the cleanups of a leftover's job still wait for its own work, or for that of its steps. */
export function delaysFollowers(core: Core, { run, turnIn, awaitsSteps }: Hold): boolean {
  if (turnIn !== null || !(run.terms.hasOutcome || awaitsSteps)) return true;
  return [...core.holds.values()].some(
    (step) => step.run.terms.parent === run.executionId && delaysFollowers(core, step),
  );
}

/** Whether a hold is that of a job's run which has yet to report. */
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

/** Whether its end matters to the next user of its resources or slot, to its parent, or to a supervisor that limits it. */
export function isAwaited({ needs, parent, hasOutcome, limit }: ExecutionTerms): boolean {
  return needs !== null || parent !== undefined || hasOutcome === true || limit !== undefined;
}

/** Records in the session of a leftover whether its work has stopped. */
export function recordSessionStopped(core: Core, { sessionId }: Hold, stopped: boolean): void {
  const session = sessionId === null ? null : findSession(core, sessionId);
  if (session === null) return;
  session.stopped = stopped;
  core.records.sessions.add(session);
}

/**
 * How much longer `timeout_sec` spares a leftover from the journal. Its work may have ended while the broker was down,
 * and its executor needs time to say so. A hold without a visible process would expire before it could be blamed.
 */
export function remainingGraceMs(core: Core, { run, leftAt, connection }: Hold): number {
  if (run.terms.limit === undefined || run.pid === null || leftAt !== null || connection !== null) return 0;
  return Math.max(0, core.startedAt + core.settings.resumeWindowMs - core.now.mono);
}

/**
 * Watches a leftover whose executor has been away since a monotonic ms. If the broker cannot see its process, the hold
 * ends with the resume window.
 */
export function awaitEnd(core: Core, hold: Hold, disconnectedSince = core.now.mono): void {
  const { executionId, runtimeId, pid, extension, clock, terms } = hold.run;
  hold.connection = null;
  if (terms.needs === null && !extension) return releaseHold(core, executionId);
  const elapsedMs = clock === null ? 0 : usedMs(clock, hostTime(core));
  const allowedMs = hold.timeoutMs + (terms.limit?.stopMs ?? 0);
  // An absent executor has no slot to keep.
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
    // Nothing proves that the work has stopped.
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

/** An executor whose work outlives it removes the remains of its predecessor before it registers the task. */
function hasSuccessor(core: Core, { task, run }: Hold): boolean {
  const since = (run.clock?.since ?? 0) - core.world.hostClockMs;
  return [...core.peers.values()].some((peer) => peer.tasks.has(task) && peer.connectedAt > since);
}

/**
 * An executor is back. It owes a report for each step, job with steps, or holder of resources or of a session, that it
 * still runs, because it would not report the end of unwanted work. Other leftovers that still run expire by themselves.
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
