/**
 * Handles the reports of executors. A result is durable before the broker sends `accepted`. A late or repeated report
 * is `accepted` too and changes nothing, because after an `error` Tay's client would drop its connection and all its
 * work.
 */

import type { Failed, FailureReport } from '@reelhost/protocol';
import { isOperatorCancel } from '@reelhost/protocol/internal';
import { coordinatorWait } from '../dispatch/coordinator-wait.js';
import { afterFailure, brokerError, endExecution, interrupt } from '../dispatch/settlement.js';
import { checkOwners } from '../dispatch/step-owners.js';
import { holdTimeLimit } from '../dispatch/time-limits.js';
import { freeExecution } from '../jobs/executions.js';
import { releaseHold } from '../jobs/holds.js';
import { opOf, programFailure } from '../jobs/job-contents.js';
import { noteLateMessage, noteReport, takePong } from '../jobs/start-probe.js';
import { publishProgress } from '../jobs/subscribers.js';
import type { Execution } from '../model/execution.js';
import { isFinal, type JobError, reservationOf, TASK_FAILED } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { setSuspended } from '../model/suspension.js';
import { coordinate, freeSlots } from '../sharing/coordinators.js';
import { awaitsFirstRegistration } from '../sharing/kept-ops.js';
import { withdraw } from '../sharing/registry.js';
import { after, type Core, log, loggedIds, type RequestOf, refuse, reply } from '../state.js';
import { failedStepsOf, repeatFailedSteps } from '../steps/step-replay.js';
import { whyUnfinished } from '../steps/unfinished-steps.js';
import { countFailure, countSuccess } from './spoiled-executors.js';
import { countUnannouncedStop } from './unannounced-stops.js';

export interface ReportIds {
  readonly request_id: string;
  readonly reservation_id: string;
  readonly execution_id: string;
  readonly working?: boolean;
}

/** If an idempotent job ends this soon after its execute message, its executor may prefetch jobs of that task. */
const QUICK_MS = 100;
/** How long an executor that refused for lack of capacity gets no further job. */
const REFUSAL_PAUSE_MS = 250;
/**
 * A job fails after its executor's unparsable report has ended this many connections. Only third-party executors should
 * reach the limit, because our SDKs replace a report that has ended two connections.
 */
const MAX_UNREADABLE = 3;

/** Finds the execution of a report. For a late or unknown report, sends the reply and returns null. */
function findExecution(core: Core, peer: Peer, ids: ReportIds): Execution | null {
  const execution = core.executions.get(ids.execution_id);
  const isPair = ids.reservation_id === reservationOf(ids.execution_id);
  if (isPair && execution?.connection === peer) return execution;
  // Every execution id begins with the journal's id. That is how even a restarted broker recognises a late report.
  if (isPair && ids.execution_id.startsWith(`${core.identity.instance}.`)) {
    core.counters.late++;
    noteLateMessage(peer, ids.execution_id);
    reply(core, peer, 'accepted', ids.request_id, '');
  } else {
    refuse(core, peer, ids, 'unknown_execution', 'this broker never issued that execution');
  }
  return null;
}

/**
 * Finds the execution for a report that ends a job's attempt. If the report is unknown or comes too late to affect the
 * job, for example after a cancellation, replies to the executor and returns null.
 */
function findEnding(core: Core, peer: Peer, ids: ReportIds, isHandedBack = false): Execution | null {
  const execution = findExecution(core, peer, ids);
  if (ids.working === true) return execution && keepWorking(core, peer, ids, execution);
  if (execution !== null && !isHandedBack && peer.name !== null && !peer.hasExited)
    core.finishedJobs.set(peer.name, (core.finishedJobs.get(peer.name) ?? 0) + 1);
  if (execution !== null && !isHandedBack) noteReport(peer, execution);
  if (execution !== null) learnPace(core, peer, execution);
  else if (endsLeftover(core, peer, ids.execution_id)) releaseHold(core, ids.execution_id);
  if (execution?.phase !== 'detached') return execution;
  if (!execution.terms.hasOutcome) core.counters.late++;
  freeExecution(core, execution, true);
  reply(core, peer, 'accepted', ids.request_id, '');
  return null;
}

/**
 * Handles a success or failure that an executor reports with `working: true`. That flag means that some of the job's
 * work is still running, so the execution keeps its slot until a second report.
 *
 * Returns the execution, so that the caller can apply the outcome to the job. If the job has already ended or been
 * requeued, only acknowledges the report and returns null.
 */
function keepWorking(core: Core, peer: Peer, ids: ReportIds, execution: Execution): Execution | null {
  if (execution.phase === 'detached') {
    reply(core, peer, 'accepted', ids.request_id, '');
    return null;
  }
  execution.terms = { ...execution.terms, hasOutcome: true };
  // The job's own code produced this outcome, so it overrides a timeout that fired while the report was in transit.
  execution.phase = 'running';
  peer.quickTasks.delete(execution.job.definition.task);
  return execution;
}

/**
 * Whether this peer's late report on execution `id` may release the resources that the execution still holds after the
 * broker has abandoned it. Normally the report must arrive on the connection that ran the execution. If that executor
 * did not use the protocol extension `reelhost.1`, any connection is accepted, because Tay's Python client keeps
 * running a job after a disconnect and reports on its new connection.
 */
function endsLeftover(core: Core, peer: Peer, id: string): boolean {
  const hold = core.holds.get(id);
  return hold?.connection === peer || (hold?.run.extension === false && !core.executions.has(id));
}

/**
 * Records whether the executor may prefetch jobs of this task. The task must be quick and idempotent, because after a
 * crash the broker cannot know whether a prefetched job had begun.
 */
function learnPace(core: Core, peer: Peer, { job, startedAt }: Execution): void {
  const isQuick = core.now.wall - startedAt <= QUICK_MS && peer.tasks.get(job.definition.task)?.idempotent === true;
  if (isQuick) peer.quickTasks.add(job.definition.task);
  else peer.quickTasks.delete(job.definition.task);
}

/** Handles `started`, which an executor may send more than once. */
export function reportStarted(core: Core, peer: Peer, request: RequestOf<'started'>): void {
  const execution = findExecution(core, peer, request);
  if (execution === null) return;
  execution.started = true;
  reply(core, peer, 'accepted', request.request_id, '');
}

/**
 * Handles `pong`. Frees a cancelled execution if the pong proves that the executor dropped it before its start, because
 * no report will follow. See jobs/start-probe.ts.
 */
export function reportPong(core: Core, peer: Peer, request: RequestOf<'pong'>): void {
  const dropped = takePong(core, peer, request.ping_id);
  if (dropped !== null) {
    log(core, 'info', 'execution.never_started', { ...loggedIds(core, dropped.job), runtimeId: peer.runtimeId });
    freeExecution(core, dropped, true);
  }
  reply(core, peer, 'accepted', request.request_id, '');
}

/** Handles `interrupted`, which an executor sends when it shuts down during a job. The connection gets no more work. */
export function reportInterrupted(core: Core, peer: Peer, request: RequestOf<'interrupted'>): void {
  peer.refusingUntil = Number.POSITIVE_INFINITY;
  const execution = findEnding(core, peer, request, true);
  if (execution === null) return;
  execution.isGivenUp = true;
  countUnannouncedStop(core, execution);
  interrupt(core, execution);
  reply(core, peer, 'accepted', request.request_id, '');
}

export function reportSucceeded(core: Core, peer: Peer, request: RequestOf<'succeeded'>, resultBytes: number): void {
  const execution = findEnding(core, peer, request);
  if (execution === null) return;
  const limit = peer.extension ? core.settings.extensionMaxResultBytes : core.settings.maxResultBytes;
  const text = `the result has ${resultBytes} bytes, ${limit} are allowed`;
  countSuccess(core, peer);
  checkOwners(core, execution.job);
  const why = whyUnfinished(core, execution, request);
  const hasProgramFailed = programFailure(request.result.text) !== null;
  if (hasProgramFailed) repeatFailedSteps(core, execution.job);
  if (why !== undefined && !hasProgramFailed) {
    endFailed(core, execution, brokerError('step_unfinished', why), true);
  } else if (resultBytes <= limit) endExecution(core, execution, { to: 'completed', result: request.result.text });
  else endFailed(core, execution, brokerError('result_too_large', text), true);
  reply(core, peer, 'accepted', request.request_id, '');
}

/** Fails the job of a report whose content exceeds a limit. The executor stays connected. */
export function reportUnusable(core: Core, peer: Peer, ids: ReportIds, error: JobError): void {
  const execution = findEnding(core, peer, ids);
  if (execution === null) return;
  endFailed(core, execution, error, true);
  reply(core, peer, 'accepted', ids.request_id, '');
}

export function reportFailed(core: Core, peer: Peer, request: Failed, errorBytes: number): void {
  const execution = findEnding(core, peer, request, isRefusal(request.error));
  if (execution === null) return;
  // If the job failed before its executor reconnected, keep the reported error, even if the timeout has expired since.
  if (peer.owed.includes(execution.executionId) && request.error.type !== 'timeout') execution.phase = 'running';
  const limit = peer.extension ? core.settings.extensionMaxErrorBytes : core.settings.maxErrorBytes;
  const isUnknown = isUnknownOp(core, execution, peer, request.error);
  const error = { ...errorOf(request.error), ...(isUnknown && awaitsFirstRegistration(core) && { retryable: true }) };
  if (!execution.started && isRefusal(request.error)) takeRefusal(core, execution, peer, request.error);
  else if (isUnknown && core.now.mono < core.ownersAwayUntil) {
    endExecution(core, execution, { to: 'retryable', error, uncounted: true });
  } else if (countFailure(core, peer, execution, request.error)) endExecution(core, execution, { to: 'available' });
  else if (errorBytes <= limit) endFailed(core, execution, error, request.error.final === true);
  else {
    const text = `the error has ${errorBytes} bytes, ${limit} are allowed`;
    endFailed(core, execution, brokerError('error_too_large', text), request.error.final === true);
  }
  reply(core, peer, 'accepted', request.request_id, '');
}

/** Whether an executor without a list of ops has rejected the job's op, which another executor may serve. */
function isUnknownOp(core: Core, { job, phase }: Execution, peer: Peer, { type }: FailureReport): boolean {
  if (type !== 'unsupported_op' || phase !== 'running') return false;
  return (peer.tasks.get(job.definition.task)?.ops ?? null) === null && opOf(core, job) !== '';
}

/**
 * Handles a protocol error that ends an executor's connection. The probable cause is the oldest report that the
 * executor had yet to send when it reconnected. If this keeps happening, that report's job fails, because the executor
 * would otherwise resend the report for ever.
 */
export function executorUnreadable(core: Core, peer: Peer, reason: string): void {
  const execution = peer.owed.map((id) => core.executions.get(id)).find((pending) => pending?.connection === peer);
  if (execution === undefined || ++execution.unreadable < MAX_UNREADABLE) return;
  const text = `the report of the executor ended its connection ${MAX_UNREADABLE} times: ${reason}`;
  if (execution.phase === 'detached') freeExecution(core, execution, true);
  else endFailed(core, execution, brokerError('result_invalid', text), true);
}

/** Ends an execution as failed. `final` says that another attempt would fail the same way. */
function endFailed(core: Core, execution: Execution, error: JobError, final: boolean): void {
  // Work that a remote operator has cancelled must not run again, not even through a retry of the script around it.
  const cancel = [final ? error : null, ...failedStepsOf(core, execution).map((step) => step.error)].find(
    isRemoteCancel,
  );
  // If the job's own code has failed, make its failed steps run again in the next attempt. A timeout does not count.
  if (execution.phase === 'running') repeatFailedSteps(core, execution.job);
  endExecution(
    core,
    execution,
    cancel ? { to: 'cancelled', error: cancel } : afterFailure(core, execution, error, final),
  );
}

function isRemoteCancel(error: JobError | null): boolean {
  return error?.type === 'cancelled' && isOperatorCancel({ ...error, details: JSON.parse(error.details ?? '{}') });
}

function errorOf(report: FailureReport): JobError {
  return {
    type: report.type ?? 'Error',
    message: report.message ?? '',
    retryable: report.retryable === true,
    code: TASK_FAILED,
    traceback: report.traceback,
    details: report.details?.text,
  };
}

/** Whether a `failed` report is really a refusal, which Tay's clients send if they lack a free slot or the task. */
function isRefusal({ type, message, code }: FailureReport): boolean {
  if (type === 'ServerError') return code === 'over_capacity' || message === 'executor capacity exceeded';
  return type === 'TaskNotRegistered';
}

/** Returns a refused job to the head of its queue. The refusal costs no attempt, because nothing ran. */
function takeRefusal(core: Core, execution: Execution, peer: Peer, report: FailureReport): void {
  if (report.type !== 'TaskNotRegistered' && freeSlots(core, peer) < 0) {
    // The executor returned a prefetched job because the jobs before it are slow, so stop prefetching this task.
    peer.quickTasks.delete(execution.job.definition.task);
    return endExecution(core, execution, { to: 'available' });
  }
  core.counters.refusals++;
  log(core, 'warn', 'job.refused', { ...loggedIds(core, execution.job), runtimeId: peer.runtimeId, type: report.type });
  peer.refusingUntil = core.now.mono + REFUSAL_PAUSE_MS;
  after(core, REFUSAL_PAUSE_MS, () => {
    core.dispatchWanted = true;
  });
  if (report.type === 'TaskNotRegistered') withdraw(core, peer, execution.job.definition.task);
  endExecution(core, execution, { to: 'available' });
}

/** Handles `progress`, which has no reply. Progress of an unknown execution is ignored. */
export function reportProgress(core: Core, peer: Peer, request: RequestOf<'progress'>): void {
  const { execution_id: id, reservation_id: reservation } = request;
  const execution = core.executions.get(id);
  if (execution?.connection !== peer || execution.phase === 'detached' || reservation !== reservationOf(id)) return;
  execution.started = true;
  execution.isEnding ||= request.progress.ending === true;
  if (request.progress.coordinating === true) coordinate(core, execution, request.progress.busy !== undefined);
  const { stage, detail = '' } = request.progress;
  if (execution.phase === 'running') execution.waitDetail = stage === 'waiting' ? detail : null;
  holdTimeLimit(core, execution, request.progress.held === true);
  const { job } = execution;
  const suspension = setSuspended(job.suspension, saysSuspended(core, execution, request), core.now.wall);
  if (suspension !== job.suspension) {
    core.records.jobs.add(job);
    // Dispatch again, because the jobs that this job waits for may have been held back while it was suspended.
    core.dispatchWanted = true;
  }
  job.suspension = suspension;
  const waiting = core.coordinators.has(execution) ? coordinatorWait(core, execution)?.message : undefined;
  publishProgress(core, job, JSON.stringify({ ...request.progress, waiting }));
}

/**
 * Whether a progress message says that the job is suspended. The stage `paused` alone does not prove that, because
 * executors choose their own stage names. So the message must also set `held`, which pauses the job's timeout.
 *
 * A session's job on a paused host is an exception, because the local protocol lets its executor omit `held`.
 */
function saysSuspended(core: Core, { job }: Execution, { progress }: RequestOf<'progress'>): boolean {
  return (
    progress.stage === 'paused' && (progress.held === true || (core.isPaused && job.definition.sessionId !== null))
  );
}

/** Handles `output`. Drops the output of jobs in a session or with secrets, because they could print a secret. */
export function reportOutput(core: Core, peer: Peer, request: RequestOf<'output'>): void {
  const execution = findExecution(core, peer, request);
  if (execution === null) return;
  const { job, executionId, phase } = execution;
  // Keep what a cancelled job prints while it stops, but drop an old attempt's output once the job was requeued.
  const isCurrent = phase !== 'detached' || isFinal(job.state);
  if (isCurrent && job.definition.sessionId === null && !job.hasSecrets) {
    const { stream, offset, data } = request;
    const source = { jobId: job.id, executionId, attempt: job.attempt };
    core.effects.push({ kind: 'writeOutput', source, stream, offset, data });
  }
  reply(core, peer, 'accepted', request.request_id, '');
}
