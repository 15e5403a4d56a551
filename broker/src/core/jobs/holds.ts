/**
 * Decides when the resources of an execution are free: when its executor reports, reconnects without the work, or is
 * dead and its programs are gone. A cancel, a timeout, a lost connection or a restart of the broker does not prove that
 * the work has stopped. The hold of a disconnected executor can also expire without such proof; see {@link awaitEnd}.
 *
 * A leftover is the hold of an execution that its job no longer waits for, but whose work may still run. Even an
 * execution without resources gets one, because a whole-host job must wait for it too. A parent's hold also lasts until
 * its steps have stopped, because they may use its resources without having requested them.
 */

import type { ResumeEntry } from '@reelhost/protocol';
import { SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import { findSession } from '../lookup.js';
import type { Execution } from '../model/execution.js';
import { Hold } from '../model/hold.js';
import { instanceIdOf } from '../model/identity.js';
import { type ExecutionTerms, reservationOf } from '../model/job.js';
import { isExecutorOf, type Peer } from '../model/peer.js';
import { usedMs } from '../model/run-clock.js';
import { isProgramRun, timeoutOf } from '../model/run-limit.js';
import { after, type Core, hostTime, isDead, log } from '../state.js';

const POLL_MS = 200;
const KEPT_QUEUE_SLOT_MS = 30_000;

export function takeHold(core: Core, execution: Execution): Hold {
  const { executionId, job } = execution;
  const hold = core.holds.get(executionId) ?? new Hold(execution, job.id, job.definition.task, timeoutOf(execution));
  core.holds.set(executionId, hold);
  return hold;
}

/** Keeps and journals the hold of an execution that its job no longer waits for, because the work may still run. */
export function keepLeftover(core: Core, execution: Execution): Hold {
  const hold = takeHold(core, execution);
  hold.isLeftover = true;
  hold.leftAt ??= core.now.mono;
  core.records.holds.set(execution.executionId, hold);
  return hold;
}

/**
 * Keeps counting an execution towards its queue's concurrency limit after it has reported its outcome, because its work
 * continues and may still write the job's files. The job's next attempt and its cleanup jobs (`run_if`) wait too. The
 * wait ends after {@link KEPT_QUEUE_SLOT_MS}, because the work may hang.
 */
export function keepQueueSlot(core: Core, hold: Hold, queue: string): void {
  hold.turnIn = queue;
  after(core, KEPT_QUEUE_SLOT_MS, () => {
    hold.turnIn = null;
    core.dispatchWanted = true;
  });
}

/**
 * Whether this hold still delays the work that follows its job: cleanup jobs (`run_if`) and, in the cases that
 * `stoppingDependency` lists, the job's next attempt. It does while the execution may still run without having reported
 * an outcome, and while `keepQueueSlot` keeps its queue slot. It also does as long as the hold of one of its steps
 * causes such a delay.
 */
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
 * Returns the remaining grace period, in ms, of a hold that was restored from the journal. During that period its work
 * is not reported as exceeding the executor's `timeout_sec`. The work may have ended while the broker was down, and the
 * executor needs time to reconnect and say so.
 *
 * A hold whose process is unknown gets no grace period. It would expire as that period ends, and never be reported.
 */
export function remainingGraceMs(core: Core, { run, leftAt, connection }: Hold): number {
  if (run.terms.limit === undefined || run.pid === null || leftAt !== null || connection !== null) return 0;
  return Math.max(0, core.startedAt + core.settings.resumeWindowMs - core.now.mono);
}

/**
 * Polls a hold whose executor or client has disconnected, and releases it when the work has stopped or its time is up.
 * If the broker cannot see the process, the hold ends `resume_window_ms` after `disconnectedSince` (monotonic ms).
 */
export function awaitEnd(core: Core, hold: Hold, disconnectedSince = core.now.mono): void {
  const { executionId, runtimeId, pid, extension, clock, terms } = hold.run;
  hold.connection = null;
  if (terms.needs === null && !extension) return releaseHold(core, executionId);
  const elapsedMs = clock === null ? 0 : usedMs(clock, hostTime(core));
  const allowedMs = hold.timeoutMs + (terms.limit?.stopMs ?? 0);
  // Work that continues after its report (`hasOutcome`) is no reason to keep the hold longer. Other jobs would wait
  // only for the slot that it occupies, and a disconnected executor has no slots.
  const leftMs = isAwaited({ ...terms, hasOutcome: undefined })
    ? Math.max(remainingGraceMs(core, hold), allowedMs - elapsedMs)
    : 0;
  const saveMs = isProgramRun(terms, hold.task) ? SCRIPT_SAVE_MS : 0;
  const until =
    (pid === null ? disconnectedSince : core.now.mono + Math.max(leftMs, saveMs)) + core.settings.resumeWindowMs;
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

/**
 * Whether the work of a hold or of its steps may still run. It checks the processes now, because a temporary broker has
 * no timers, and so never polls its holds.
 */
export function mayStillRun(core: Core, hold: Hold): boolean {
  if (!hold.awaitsSteps && !hasStopped(core, hold)) return true;
  return [...core.holds.values()].some(
    (step) => step.run.terms.parent === hold.run.executionId && mayStillRun(core, step),
  );
}

function hasStopped(core: Core, hold: Hold): boolean {
  const { pid, terms } = hold.run;
  const { mark, identity, outlives } = terms;
  if (pid === null || mark === null || !isDead(core, pid, mark)) return false;
  if (outlives && !hasSuccessor(core, hold)) return false;
  return !core.world.processes.hasLeftPrograms({ pid, mark }, instanceIdOf(identity));
}

/**
 * Whether a newer executor, which connected after the execution began, has registered the execution's task. Work such
 * as a container can outlive its executor, and the next executor removes that work before it registers.
 */
function hasSuccessor(core: Core, { task, run }: Hold): boolean {
  const since = (run.clock?.since ?? 0) - core.world.hostClockMs;
  return [...core.peers.values()].some((peer) => peer.tasks.has(task) && peer.connectedAt > since);
}

/**
 * Compares the `resume` list of a reconnected executor with the holds of those of its executions that the broker has
 * already given up on.
 *
 * - If the list shows that the work has ended, the hold is released.
 * - If the work still runs and something waits for it, the hold stays until the executor reports. That applies if
 *   {@link isAwaited} or {@link isProgramRun} is true, the hold is linked to a session, or the job has steps.
 * - The hold of any other running work is left to expire.
 */
export function reconcileLeftovers(core: Core, peer: Peer, entries: readonly ResumeEntry[]): void {
  for (const [id, hold] of core.holds) {
    if (core.executions.has(id) || hold.run.runtimeId !== peer.runtimeId) continue;
    const entry = entries.find((each) => each.execution_id === id && each.reservation_id === reservationOf(id));
    if (entry === undefined && !isExecutorOf(peer, hold.run)) continue;
    if (entry?.state !== 'running') {
      if (entry !== undefined || hold.connection === null) releaseHold(core, id);
    } else if (
      isAwaited(hold.run.terms) ||
      isProgramRun(hold.run.terms, hold.task) ||
      hold.sessionId !== null ||
      core.archive.countSteps(hold.jobId) > 0
    ) {
      hold.timer?.cancel();
      if (hold.connection !== null) hold.connection.inFlight--;
      hold.connection = peer;
      peer.inFlight++;
    }
  }
}
