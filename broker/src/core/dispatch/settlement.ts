/**
 * Decides how a job continues: it ends, waits for another attempt, or returns to its lane.
 *
 * Use {@link endExecution} when an execution has ended. Use {@link applyTransition} to change only the job's state; an
 * execution that still runs then keeps its slot.
 */

import { backoffMs } from '@reelhost/daemon/backoff';
import { BROKER_FAILURES, type BrokerFailure, partsQueue } from '@reelhost/protocol';
import { hasCommandOrder, LOCAL_RUN_TASK } from '@reelhost/protocol/internal';
import { isPrivate } from '../jobs/access.js';
import { isNeedless, unlink } from '../jobs/dependencies.js';
import {
  detachExecution,
  executionOf,
  freeExecution,
  hasEnded,
  isInResumeWindow,
  outlastJob,
  stopExecution,
} from '../jobs/executions.js';
import { oneLine, opOf, programFailure } from '../jobs/job-contents.js';
import { isLarge } from '../jobs/job-view.js';
import { inheritForeign } from '../jobs/ownership.js';
import { flushOutcome, pushOutcome, sendOutcome } from '../jobs/pacing.js';
import { endProgress } from '../jobs/subscribers.js';
import { type Execution, isRepeatable } from '../model/execution.js';
import { pinKey } from '../model/identity.js';
import {
  hasFailed,
  isFinal,
  type Job,
  type JobError,
  type JsonText,
  lastAttempt,
  moveJob,
  TASK_FAILED,
  TAY_ERROR_CODES,
} from '../model/job.js';
import { meansOutage } from '../model/outages.js';
import type { Route } from '../model/ready-lanes.js';
import { isOverdue, timeoutOf } from '../model/run-limit.js';
import { release } from '../model/session.js';
import { setSuspended } from '../model/suspension.js';
import { enclosingRuns } from '../sharing/nested-waits.js';
import { after, type Core, hostTime, log, loggedIds } from '../state.js';
import { positionSource } from '../steps/lending.js';
import { recordStepEnd } from '../steps/step-replay.js';

export type Transition =
  | { readonly to: 'completed'; readonly result: JsonText }
  | { readonly to: 'discarded' | 'cancelled'; readonly error: JobError }
  /** The job is retried after a backoff. `uncounted`: the failure was not the job's fault, and costs no attempt. */
  | { readonly to: 'retryable'; readonly error: JobError; readonly uncounted: boolean }
  /** The attempt does not count. The job returns to its position, or goes `behind` the others of its priority. */
  | { readonly to: 'available'; readonly behind?: boolean };

/** A job that need not run counts as a success, so that a client which waits for a whole pipeline sees no failure. */
export const SKIPPED: Transition = { to: 'completed', result: '{"skipped":true}' };

export function brokerError(type: BrokerFailure, message?: string): JobError {
  const { meaning, retryable } = BROKER_FAILURES[type];
  return { type, message: message ?? meaning, retryable, code: TAY_ERROR_CODES[type] ?? TASK_FAILED };
}

/**
 * Ends an execution, and applies `transition` to its job. Call it when the executor has reported an outcome, has
 * refused the job, or was lost. Pass false for `stopped` if the work may still be running.
 */
export function endExecution(core: Core, execution: Execution, transition: Transition, stopped = true): void {
  // End the steps first, so that the execution keeps its resources for steps that are still stopping.
  endSteps(core, execution.job, transition);
  if (execution.terms.hasOutcome) outlastJob(core, execution);
  else freeExecution(core, execution, stopped);
  applyTransition(core, execution.job, transition);
}

/**
 * Moves a job to its next state, and updates its dependents if it has ended. The current commit batch stores the
 * change.
 */
export function applyTransition(core: Core, job: Job, transition: Transition): void {
  move(core, job, transition);
  if (job.dependents !== null && isFinal(job.state)) settleDependents(core, job);
}

/** Cancels an unfinished job, and asks its executor to stop. */
export function abort(core: Core, job: Job, error: JobError = brokerError('cancelled')): void {
  const execution = executionOf(core, job);
  applyTransition(core, job, { to: 'cancelled', error });
  if (execution !== null) stopExecution(core, execution, 'cancel');
}

/**
 * The error of a step that is interrupted rather than cancelled. Its `details` tell the step's executor to keep the
 * work that a later attempt can use.
 */
export function stepInterruption(message = "its parent's attempt has ended"): JobError {
  return { ...brokerError('cancelled', message), details: '{"interrupted":true}' };
}

/** Cancels a job's unfinished steps, because a step cannot outlive the attempt that has requested it. */
function endSteps(core: Core, job: Job, transition: Transition): void {
  if (job.steps === null) return;
  const isCancelled = transition.to === 'cancelled' && transition.error.details === undefined;
  const open = [...job.steps];
  // Clear `job.steps` before cancelling the steps. Otherwise a cancellation could be recorded as a failure of its step,
  // and a later attempt could replay that failure.
  job.steps = null;
  abortSteps(core, open, isCancelled ? brokerError('cancelled', 'its parent has ended') : stepInterruption());
}

/** Cancels steps and their parts, such as chunks, because the handler that would cancel the parts may have died. */
export function abortSteps(core: Core, steps: readonly Job[], error: JobError): void {
  if (steps.length === 0) return;
  const queues = new Set(steps.map(({ id }) => partsQueue(id)));
  const parts = [...core.jobs.values()].filter(({ definition }) => queues.has(definition.queue));
  for (const job of [...steps, ...parts]) if (!isFinal(job.state)) abort(core, job, error);
}

/**
 * Releases, skips or fails the dependents of an ended job. It avoids recursion, because a chain may have any length.
 */
function settleDependents(core: Core, first: Job): void {
  const ended = [first];
  for (const parent of ended) {
    for (const job of parent.dependents ?? []) {
      // Another dependency may already have ended this job earlier in the loop.
      if (isFinal(job.state)) continue;
      if (hasFailed(parent) && job.definition.runIf === undefined) move(core, job, afterDependency(core, job, parent));
      else if (--job.blockers > 0) continue;
      else if (isNeedless(core, job)) move(core, job, SKIPPED);
      else if (job.timer === null) jobDue(core, job);
      if (isFinal(job.state)) ended.push(job);
    }
    parent.dependents = null;
  }
}

/** The transition of a job whose dependency has failed. */
export function afterDependency(core: Core, job: Job, parent: Job): Transition {
  const { id, state, failure, error } = parent;
  const failed = (what: string, stderr?: string): Transition => {
    const cause = brokerError('dependency_failed', `it depends on job ${id}, which ${what}`);
    return { to: 'discarded', error: { ...cause, details: `{"job_id":"${id}"}`, ...(stderr && { stderr }) } };
  };
  if (error?.type === 'dependency_failed') return failed('did not run because its own dependency failed');
  if (state === 'cancelled') return failed('was cancelled');
  // Every user can read an open job's message, so a private job's failure goes where only the owner sees it.
  if (isPrivate(core, parent) && !isPrivate(core, job)) return failed('failed', failure ?? undefined);
  return failed(`failed: ${failure}`);
}

function move(core: Core, job: Job, transition: Transition): void {
  // The job may have claimed resources while it waited, which other jobs can now take.
  core.dispatchWanted = true;
  job.timer?.cancel();
  job.timer = null;
  endSteps(core, job, transition);
  if (job.state === 'executing') {
    endProgress(core, job);
    job.suspension = setSuspended(job.suspension, false, core.now.wall);
    if (job.execution !== null) detachExecution(core, job);
    if (job.definition.sessionId === null) leaveQueue(core, job.definition.queue);
  }
  moveJob(job, transition.to);
  if (transition.to === 'available') {
    job.attempt--;
    if (transition.behind === true) {
      job.dueAt = core.now.wall;
      makeReady(core, job);
    } else core.lanes.insert(job, routeOf(core, job));
  } else if (transition.to === 'retryable') retryLater(core, job, transition.error, transition.uncounted);
  else finish(core, job, transition);
  core.records.jobs.add(job);
}

function leaveQueue({ executing }: Core, queue: string): void {
  const count = executing.get(queue) ?? 1;
  if (count <= 1) executing.delete(queue);
  else executing.set(queue, count - 1);
}

function retryLater(core: Core, job: Job, error: JobError, uncounted: boolean): void {
  const tries = uncounted && meansOutage(job, error) ? core.outages.report(job) : job.attempt - job.spentAttempts;
  const delay = retryDelay(core, Math.max(1, tries));
  job.error = error;
  job.dueAt = core.now.wall + delay;
  job.timer = after(core, delay, () => jobDue(core, job));
  if (uncounted) job.attempt--;
  core.counters.retried++;
}

function finish(core: Core, job: Job, end: Extract<Transition, { to: 'completed' | 'discarded' | 'cancelled' }>): void {
  job.completedAt = core.now.wall;
  job.dueAt = null;
  job.result = end.to === 'completed' ? end.result : null;
  job.resultBytes = job.result?.length ?? 0;
  job.error = end.to === 'completed' ? null : end.error;
  job.failure = failureOf(end);
  // This error quotes the dependency's error, so mark the job as `foreign` if another user influenced a dependency.
  if (job.error?.type === 'dependency_failed') inheritForeign(core, job);
  core.counters[end.to]++;
  if (job.step !== null) core.stepCounters[end.to]++;
  if (job.secrets !== null && job.secrets !== 'missing') core.secretsHeld -= job.secrets.held;
  job.secrets = null;
  job.stepLedger = null;
  core.jobs.delete(job.id);
  core.jobs.get(job.fromJob ?? '')?.submitted?.delete(job);
  job.submitted = null;
  if (job.blockers > 0) unlink(core, job);
  if (job.args !== null) core.residentArgsBytes -= job.argsBytes;
  core.recent.add(job);
  // An encode's id has no mark, because a watch or a chunk derives it.
  const hasOrder = hasCommandOrder(job.id) || job.definition.task === LOCAL_RUN_TASK;
  if (hasOrder && !hasFailed(job)) core.effects.push({ kind: 'closeOrder', jobId: job.id });
  notifySubscribers(core, job);
  if (job.step !== null) leaveParent(core, job, core.jobs.get(job.step.parent));
  core.queuedFirings.get(job.id)?.();
  core.queuedFirings.delete(job.id);
  if (end.to === 'completed') endOutage(core, job);
  else wakeHeld(core, core.outages.leave(job));
  if (job.definition.sessionId !== null) keepInSession(core, job, job.definition.sessionId);
}

/**
 * Removes an ended step from its parent. A success resets the interruption counts of all ancestors, because a job that
 * makes progress is not the cause of its executor's crashes.
 */
function leaveParent(core: Core, step: Job, parent: Job | undefined): void {
  if (parent?.steps?.delete(step) === true) recordStepEnd(core, step, parent);
  let ancestor = hasFailed(step) ? undefined : parent;
  while (ancestor !== undefined) {
    if (ancestor.interruptions > 0) core.records.jobs.add(ancestor);
    ancestor.interruptions = 0;
    ancestor.unannouncedStops = 0;
    ancestor = core.jobs.get(ancestor.step?.parent ?? '');
  }
}

/**
 * Wakes the jobs that wait for an external service which was down. `evidence` is a successful or new job with the same
 * `availability_key`, which suggests that the service is back. Jobs that wait for another reason keep waiting.
 */
export function endOutage(core: Core, evidence: Job): void {
  if (evidence.definition.availabilityKey === undefined) return;
  for (const job of core.outages.end(evidence)) {
    if (job.state === 'retryable' && meansOutage(job, job.error)) {
      job.timer?.cancel();
      jobDue(core, job);
    } else wakeHeld(core, job);
    core.records.jobs.add(job);
  }
}

function wakeHeld(core: Core, job: Job | undefined): void {
  if (job?.state === 'scheduled' && job.timer === null) jobDue(core, job);
}

/** Makes a job available when its delay has ended, unless it still has unfinished dependencies. */
export function jobDue(core: Core, job: Job): void {
  job.timer = null;
  if (job.blockers > 0) return;
  // The job may be `available` already, if it became due and then had to wait again for a retried dependency.
  if (job.state !== 'available') moveJob(job, 'available');
  job.dueAt = null;
  makeReady(core, job);
}

export function makeReady(core: Core, job: Job): void {
  core.lanes.append(job, routeOf(core, job), positionSource(core, job));
  core.dispatchWanted = true;
}

function failureOf(end: Transition): string | null {
  if (end.to === 'completed') return programFailure(end.result);
  return end.to === 'discarded' ? oneLine(end.error.message || end.error.type) : null;
}

/**
 * The delay before a retry, in ms, as in Tay's Event-v1 backoff. It is 1 s after the first attempt and then doubles.
 * Jitter adds up to a quarter, and the total is at most 60 s.
 */
function retryDelay(core: Core, attempt: number): number {
  const delay = backoffMs({ firstMs: 1000, maxMs: 60_000 }, attempt - 1);
  return delay + core.entropy.upTo(Math.min(Math.floor(delay / 4), 60_000 - delay));
}

export function routeOf(core: Core, job: Job): Route {
  const op = job.definition.sessionId === null ? null : opOf(core, job);
  return { pin: pinOf(core, job), large: isLarge(core, job.argsBytes), op };
}

/** The {@link pinKey} of the executor that the job's session is pinned to, or null. */
function pinOf(core: Core, job: Job): string | null {
  const session = job.definition.sessionId === null ? undefined : core.sessions.get(job.definition.sessionId);
  return session === undefined || session.runtimeId === null
    ? null
    : pinKey(session.runtimeId, session.runtimeIdentity);
}

function notifySubscribers(core: Core, job: Job): void {
  const subscribers = core.subscribers.get(job.id);
  if (subscribers === undefined) return;
  core.subscribers.delete(job.id);
  for (const peer of subscribers) {
    peer.watches.delete(job.id);
    // A cancellation bypasses flow control, so that it does not wait behind the results of other jobs.
    if (job.state === 'cancelled') pushOutcome(core, peer, job);
    else sendOutcome(core, peer, job);
  }
}

/**
 * Keeps the latest results of a session. Its older jobs become tombstones, so that a repeated id does not run again.
 */
function keepInSession(core: Core, job: Job, sessionId: string): void {
  const session = core.sessions.get(sessionId);
  if (session === undefined) return;
  session.kept.push(job.id);
  for (const oldest of session.kept.splice(0, session.kept.length - core.settings.sessionResults)) {
    flushOutcome(core, oldest);
    core.recent.delete(oldest);
    core.records.tombstones.push(oldest);
  }
  release(session);
}

/** The transition of a job whose attempt has failed. `final`: another attempt would fail the same way. */
export function afterFailure(core: Core, execution: Execution, failure: JobError, final: boolean): Transition {
  const { job, phase } = execution;
  if (phase === 'stopping') return afterTimeout(core, execution, failure.details);
  if (!final && meansOutage(job, failure)) return { to: 'retryable', error: failure, uncounted: true };
  if (final || job.attempt >= lastAttempt(job)) return { to: 'discarded', error: failure };
  return { to: 'retryable', error: failure, uncounted: false };
}

/** The transition of a job that has timed out. It overrides any report of the executor except a success. */
export function afterTimeout(core: Core, { job, terms, waitDetail }: Execution, details?: string): Transition {
  core.counters.timeouts++;
  // Do not suggest a longer timeout for a session's op, because the gateway sets it and the owner cannot raise it.
  let advice = job.definition.sessionId === null ? `${waitClause(waitDetail)}; submit it with a longer timeout` : '';
  const timeoutMs = timeoutOf({ job, terms });
  if (timeoutMs < job.definition.timeoutMs)
    advice = `${waitClause(waitDetail)}; that is the timeout_sec of executor ${terms.name}`;
  const text = `timed out after ${Number(timeoutMs) / 1_000} s${advice}`;
  const error = { ...brokerError('timeout', text), details };
  return job.attempt < lastAttempt(job) ? { to: 'retryable', error, uncounted: false } : { to: 'discarded', error };
}

function waitClause(detail: string | null): string {
  if (detail === null) return '';
  const what = detail.startsWith('waiting ') ? detail : `waiting${detail && ` (${detail})`}`;
  return ` while it was still ${what}`;
}

/**
 * Ends an execution whose executor is gone, has reported `interrupted`, or has reconnected without it. The job is
 * queued again if it may be repeated. Otherwise it fails, usually as `executor_lost`, because its progress is unknown.
 * An orderly stop of the executor does not count towards `max_interruptions`.
 */
export function interrupt(core: Core, execution: Execution): void {
  if (execution.phase === 'detached') return freeExecution(core, execution, true);
  const stopped = execution.connection !== null || hasEnded(core, execution);
  const transition = interruptedTransition(core, execution);
  const waiters = transition.to === 'discarded' && core.policy.draining ? enclosingRuns(core, execution.job) : [];
  endExecution(core, execution, transition, stopped);
  for (const waiter of waiters) interruptWaiter(core, waiter);
}

/**
 * Interrupts a running job, such as a script, that waits for a job which has just failed because the host is stopping.
 * The stop would soon end the script anyway. But a script that ignores the failure could succeed before that, with only
 * a part of its work done.
 */
function interruptWaiter(core: Core, waiter: Execution): void {
  if (waiter.phase !== 'running' || waiter.connection?.rules.draining !== true) return;
  const transition = interruptedTransition(core, waiter);
  const outer = transition.to === 'discarded' ? enclosingRuns(core, waiter.job) : [];
  applyTransition(core, waiter.job, transition);
  stopExecution(core, waiter, 'cancel');
  for (const each of outer) interruptWaiter(core, each);
}

/**
 * Logs an interruption, and returns the job's next state. The job times out instead if it had exceeded its timeout.
 * Call it when the executor is gone or does not answer, or when the host's stop ends a job that waits for another.
 */
export function interruptedTransition(core: Core, execution: Execution): Transition {
  const { job, phase, runtimeId } = execution;
  core.counters.interrupted++;
  log(core, 'warn', 'job.interrupted', { ...loggedIds(core, job), task: job.definition.task, runtimeId });
  const isLate = phase === 'stopping' || hasHungUntimed(core, execution);
  return isLate ? afterTimeout(core, execution) : afterInterruption(core, execution);
}

/**
 * Whether an interrupted execution has exceeded its timeout although no timer fired. After a restart of the broker, the
 * timer runs only once the executor has reconnected, and a hung executor never reconnects. This is checked only for an
 * executor with a `timeout_sec`.
 *
 * The executor may instead have died with its host before the timeout. So this returns false while the executor still
 * has time to reconnect. Otherwise it needs a sign that the executor was alive: either the cause of its loss is known,
 * or the broker has been waiting for it to reconnect and knows its pid.
 */
function hasHungUntimed(core: Core, execution: Execution): boolean {
  const { awaySince, pid, cause } = execution;
  const hasLived = cause !== null || (pid !== null && awaySince !== null);
  return hasLived && !isInResumeWindow(core, execution) && isOverdue(execution, hostTime(core));
}

/**
 * Whether the job may run again without using up an attempt after an unexpected loss of its executor. Only
 * `max_interruptions` then limits how often it runs. After an orderly stop, {@link isRepeatable} decides instead, and a
 * job that runs again loses no attempt either.
 */
export function restartsForFree({ job, session, idempotent, extension }: Execution): boolean {
  return session?.state !== 'lost' && (idempotent || (!extension && job.definition.sessionId === null));
}

function afterInterruption(core: Core, execution: Execution): Transition {
  const { job, extension, terms, cause, stderr } = execution;
  const executor = `executor ${terms.name ?? execution.runtimeId}`;
  if (!terms.excused && execution.isGivenUp && isStepOfOp(core, job)) {
    // Do not retry a step of a remote op here, because it would find the files of the interrupted attempt. The op's
    // sender repeats the op in an empty folder.
    return { to: 'discarded', error: brokerError('executor_lost', `${executor} was stopped while the job ran`) };
  }
  if (terms.excused || execution.isGivenUp) {
    // If no supervisor announced the executor's stop, requeue the job behind the others. The job may have caused that
    // stop, for example by using so much memory that the executor got SIGTERM.
    if (isRepeatable(execution)) return { to: 'available', behind: !terms.excused };
    const what = execution.isHeldByStop
      ? 'the host stopped while the job waited for jobs that could not start during the stop'
      : `${executor} was stopped while the job ran`;
    const text = `${what}; it is not idempotent and has no retries, so it does not run again`;
    return { to: 'discarded', error: { ...brokerError('executor_lost', text), stderr } };
  }
  const isFree = restartsForFree(execution);
  const why = cause === null ? undefined : `${executor} ${cause}`;
  const error = { ...brokerError('executor_lost', why), stderr };
  if (!isFree && job.attempt >= lastAttempt(job)) return { to: 'discarded', error };
  job.interruptions++;
  if (!isFree) return { to: 'retryable', error, uncounted: false };
  if (job.interruptions >= core.settings.maxInterruptions) {
    const text = why && `${why}; the job was interrupted ${job.interruptions} times`;
    return { to: 'discarded', error: { ...brokerError('interrupted_too_often', text), stderr } };
  }
  return extension ? { to: 'available', behind: true } : { to: 'retryable', error, uncounted: true };
}

function isStepOfOp(core: Core, { step }: Job): boolean {
  return typeof core.jobs.get(step?.parent ?? '')?.definition.sessionId === 'string';
}

/** Waits for a client to resend the secrets that a restart has lost, and fails the job if none does so in time. */
export function awaitSecrets(core: Core, job: Job): void {
  after(core, core.settings.secretsWindowMs, () => {
    if (job.secrets !== 'missing' || job.state === 'executing') return;
    applyTransition(core, job, { to: 'discarded', error: brokerError('secrets_lost') });
  });
}
