/**
 * Restores the work from the journal after a start. Waiting jobs continue to wait. An executor that speaks the protocol
 * extension `reelhost.1` may reconnect and resume its jobs for a while. The jobs of other executors were interrupted by
 * the end of the broker, as Tay documents.
 *
 * A restored execution cannot time out before its executor is back. If the executor does not return, as after a power
 * cut, the job was interrupted, however long ago it started.
 */

import {
  abortSteps,
  awaitSecrets,
  interrupt,
  jobDue,
  makeReady,
  restartsForFree,
  stepInterruption,
} from './dispatch/settlement.js';
import { link } from './jobs/dependencies.js';
import { beginExecution, hasEnded } from './jobs/executions.js';
import { awaitEnd, keepQueueSlot, recordSessionStopped } from './jobs/holds.js';
import { findJob } from './lookup.js';
import { Execution } from './model/execution.js';
import { Hold } from './model/hold.js';
import { identityOf } from './model/identity.js';
import { type Job, NO_TERMS, type StoredExecution } from './model/job.js';
import { meansOutage } from './model/outages.js';
import type { RunClock } from './model/run-clock.js';
import type { Schedule } from './model/schedule.js';
import type { Session } from './model/session.js';
import { Timers } from './model/timers.js';
import { waitForExecutor } from './peers/absent-executors.js';
import { forgetEnded, restoreSchedule } from './schedules/schedules.js';
import { keepLost, watchPinned } from './sessions/sessions.js';
import { after, type Core, hostTime, log, loggedIds } from './state.js';
import { findStep, linkStep, parentExecutionOf } from './steps/step-records.js';

/** Everything unfinished in a journal, in the order of the journal. */
export interface StoredState {
  readonly jobs: readonly Job[];
  readonly holds: readonly Hold[];
  readonly sessions: readonly Session[];
  readonly schedules: readonly Schedule[];
}

/** Caps a restored job's wait for its retry, in case the wall clock was set back. Planned waits are at most 60 s. */
const MAX_RETRY_WAIT_MS = 75_000;

export function restore(core: Core, stored: StoredState): void {
  for (const session of stored.sessions) restoreSession(core, session);
  for (const schedule of stored.schedules) restoreSchedule(core, schedule);
  const ended = stored.schedules.filter((schedule) => schedule.cancelledAt !== null);
  ended.sort((a, b) => (a.cancelledAt ?? 0) - (b.cancelledAt ?? 0));
  for (const schedule of ended) core.endedSchedules.add(schedule.id);
  forgetEnded(core);
  for (const { run, jobId, task, timeoutMs } of stored.holds) {
    const hold = new Hold(currentRun(core, run), jobId, task, timeoutMs);
    hold.isLeftover = true;
    core.holds.set(hold.run.executionId, hold);
    tieToJob(core, hold);
  }
  // Restore all holds before releasing any, because a parent's hold waits for those of its steps.
  for (const hold of core.holds.values()) awaitEnd(core, hold);
  // Build the dependency graph first, because restoring an execution can end its job.
  for (const job of stored.jobs) core.jobs.set(job.id, job);
  for (const job of stored.jobs) link(core, job);
  for (const job of stored.jobs) linkStep(core, job);
  const waiting: Job[] = [];
  const running: Job[] = [];
  for (const job of stored.jobs) {
    if (job.args !== null) core.residentArgsBytes += job.argsBytes;
    const session = core.sessions.get(job.definition.sessionId ?? '');
    if (session !== undefined) session.running = job;
    if (job.secrets === 'missing') awaitSecrets(core, job);
    (job.state === 'executing' ? running : waiting).push(job);
  }
  waiting.sort((a, b) => (a.dueAt ?? a.createdAt) - (b.dueAt ?? b.createdAt) || a.seq - b.seq);
  // Restore all executions before ending any, because the end of a job stops its steps.
  const executions = running.map((job) => restoreExecution(core, job));
  // Queue the waiting jobs only now, because a step's queue position depends on the executions of its ancestors.
  for (const job of waiting) restoreWaiting(core, job);
  const strays = stored.jobs.filter((job) => hasOutlivedAttempt(core, job));
  abortSteps(core, strays, stepInterruption());
  for (const execution of executions) if (execution.phase === 'running') continueExecution(core, execution);
  restoreSessions(core);
  // A temporary broker does not know the configured time limits, so it drops the timers that were set above.
  if (core.isBorrowed) core.timers = new Timers();
}

/**
 * Whether a step is unfinished although the parent's attempt that requested it has ended. Only a journal written by
 * 0.5.0 has such steps.
 */
function hasOutlivedAttempt(core: Core, job: Job): boolean {
  return job.step !== null && findStep(core, job.step.root, job.step.path)?.askedIn !== parentExecutionOf(core, job);
}

function tieToJob(core: Core, hold: Hold): void {
  const job = findJob(core, hold.jobId);
  if (job === null || job === 'expired') return;
  if (hold.run.terms.hasOutcome) return keepQueueSlot(core, hold, job.definition.queue);
  hold.sessionId = job.definition.sessionId;
  recordSessionStopped(core, hold, false);
}

/** Placeholder fields for a running job whose execution is missing from a damaged journal. */
const LOST = { runtimeId: '', pid: null, extension: false, idempotent: false, clock: null, terms: NO_TERMS };

function restoreExecution(core: Core, job: Job): Execution {
  const session = core.sessions.get(job.definition.sessionId ?? '') ?? null;
  const stored = job.execution ?? { ...LOST, executionId: `lost.${job.id}`, startedAt: core.now.wall };
  const {
    executionId: id,
    runtimeId,
    pid,
    extension,
    idempotent,
    startedAt,
    clock,
    terms,
  } = currentRun(core, stored, session?.id);
  const execution = new Execution(id, runtimeId, pid, extension, idempotent, startedAt, clock, job, session, null);
  // Release 0.5.0 did not store the execution of a step's parent, so look it up.
  execution.terms = { ...terms, parent: terms.parent ?? parentExecutionOf(core, job) };
  // If the executor reconnects without this job, the broker requeues the job as never started. That is safe only if it
  // is the same process. If the journal does not identify the process, assume that the job has started.
  execution.started = stored.terms.identity === null && stored.terms.mark === null;
  beginExecution(core, execution);
  return execution;
}

function continueExecution(core: Core, execution: Execution): void {
  const { job, extension } = execution;
  // A normal broker waits for any executor that can resume the job, which requires `reelhost.1`. A temporary broker
  // (`isBorrowed`) interrupts the job if the executor is dead or cannot resume it. But if `max_interruptions` applies
  // to the job, it leaves the job to the next normal broker, because it does not know that setting.
  const isDecided = core.isBorrowed ? hasEnded(core, execution) && !restartsForFree(execution) : !extension;
  if (isDecided) return interrupt(core, execution);
  waitForExecutor(core, execution);
  if (!hasEnded(core, execution)) core.executorsBackAt = core.now.mono + core.settings.resumeWindowMs;
  log(core, 'info', 'execution.awaited', { ...loggedIds(core, job), runtimeId: execution.runtimeId });
}

/**
 * Completes a stored execution with its timeout clock and its executor's identity, which journals up to 0.2.0 lack.
 * `nonce` may become part of that identity. For a job in a session, pass the session's id. The execution and its pinned
 * session then get the same identity, so an executor that resumes the execution keeps the session too.
 */
function currentRun(
  core: Core,
  run: StoredExecution,
  nonce = run.executionId,
): StoredExecution & { readonly clock: RunClock } {
  const now = hostTime(core);
  const { since, heldAt } = run.clock ?? { since: now - Math.max(0, core.now.wall - run.startedAt), heldAt: null };
  // A start time in the future means that the machine has rebooted, which resets its monotonic clock.
  const clock = since > now ? { since: now, heldAt: null } : { since, heldAt };
  if (run.terms.identity !== null) return { ...run, clock };
  const { pid, ...executor } = recordedExecutor(core, run.runtimeId, run.pid, run.terms.mark, nonce);
  return { ...run, pid, clock, terms: { ...run.terms, ...executor } };
}

function restoreSession(core: Core, session: Session): void {
  core.sessions.set(session.id, session);
  if (session.runtimeId === null || session.runtimeIdentity !== null) return;
  const { identity, pid, mark } = recordedExecutor(core, session.runtimeId, session.runtimePid, null, session.id);
  session.runtimeIdentity = identity;
  session.runtimePid = pid;
  session.runtimeMark = mark;
  core.records.sessions.add(session);
}

/**
 * Builds an executor's identity from a journal of 0.2.0 or earlier. Those releases stored the pid of `hello` unchecked,
 * so it may belong to another PID namespace.
 */
function recordedExecutor(
  core: Core,
  runtimeId: string,
  pid: number | null,
  fingerprint: string | null,
  nonce: string,
): { readonly identity: string; readonly pid: number | null; readonly mark: string | null } {
  const present = pid === null ? null : core.world.processes.find(pid, null);
  const found = present && { pid: present.pid, mark: fingerprint ?? present.mark };
  const identity = identityOf({ runtimeId, pid, instanceId: null, extension: true }, found, nonce);
  return { identity, pid: found?.pid ?? null, mark: found?.mark ?? null };
}

function restoreWaiting(core: Core, job: Job): void {
  if (job.state === 'available' || job.dueAt === null) {
    if (job.blockers > 0) return;
    job.state = 'available';
    return makeReady(core, job);
  }
  if (job.state === 'retryable' && meansOutage(job, job.error)) core.outages.report(job);
  const due = (): void => jobDue(core, job);
  if (job.state === 'scheduled' && job.definition.delayMs === null) {
    job.timer = core.timers.atUtc(job.dueAt, due);
    return;
  }
  // If the wall clock was set back, `dueAt` is too far away. So wait no longer than the job's delay, or than
  // `MAX_RETRY_WAIT_MS` for a retry.
  job.timer =
    job.state === 'retryable'
      ? after(core, Math.min(MAX_RETRY_WAIT_MS, Math.max(0, job.dueAt - core.now.wall)), due)
      : core.timers.afterWait(core.now, job.dueAt, job.definition.delayMs ?? 0, due);
}

function restoreSessions(core: Core): void {
  for (const session of [...core.sessions.values()]) {
    if (session.state === 'closing') {
      session.stopped &&= session.runningExecution === null;
      core.closing.add(session);
    } else if (session.state === 'open' && session.runtimeId !== null) watchPinned(core, session);
  }
  const lost = [...core.sessions.values()].filter((session) => session.state === 'lost');
  lost.sort((a, b) => (a.lostAt ?? a.openedAt) - (b.lostAt ?? b.openedAt));
  for (const session of lost) {
    // Earlier releases did not store when a session was lost.
    if (session.lostAt === null) core.records.sessions.add(session);
    session.lostAt ??= core.now.wall;
    keepLost(core, session);
  }
}
