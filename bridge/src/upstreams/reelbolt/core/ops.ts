/**
 * Runs each `op.request` as one local job, and sends its `op.response`. A session runs one op at a time. A request that
 * repeats an `opId` does not run the op again. If the op still runs, one answer serves both requests. If it has
 * finished, the broker returns its outcome from the journal.
 *
 * Answers are not kept for a later connection. After a reconnect, the gateway repeats the requests that got no answer.
 */
import { MAX_SECRETS } from '@reelhost/protocol';
import { TASK_OP_PREFIX } from '@reelhost/protocol/internal';
import { MAX_PAYLOAD_BYTES, MAX_SESSION_SEC, type Malformed, OP_CACHE_SIZE } from '@reelhost/reelbolt-protocol';
import type { OpOutcome, OpRef, Progress } from '../../../core/work.js';
import { answer, problem, tooLarge } from './answers.js';
import { closeAnswered, endJob, opCutOff } from './endings.js';
import { trackWait } from './gateway-limits.js';
import { recordNoise } from './noise.js';
import { isBoundToReplica, isDrainOutdated } from './replica.js';
import { withholdUrls } from './secret-urls.js';
import { CLOSE_GRACE_MS, enqueue, localIdOf, loseSession, openSession, recall } from './sessions.js';
import { hasStandbyExecutor } from './standby.js';
import type { Assignment, OpRequest, RunningOp, Session } from './state.js';
import { fenceOf, keepJob, log, nextId, openLink, type StepContext, send } from './step-context.js';

/** How long after an op's timeout the bridge answers `timeout` itself. The broker normally ends the op within 10 s. */
export const TIMEOUT_BACKSTOP_MS = 15_000;
/**
 * Added to the bridge's own deadline for an op if the executor is on standby and must start first. The op's timeout
 * counts only from the start of the op.
 */
const WAKE_MS = 45_000;
/** The longest timeout of a `close` op. It is short, because that op computes nothing. */
const CLOSE_TIMEOUT_MS = 30_000;
/** The longest time for which the answer to a `close` op is delayed while the bridge reconnects (replica.ts). */
const DEFER_CLOSE_MS = 10_000;
/** Shortest time between two progress messages of an op. */
const PROGRESS_INTERVAL_MS = 250;
/** The maximum lengths of the fields `stage` and `detail` of a progress message, in characters. */
const STAGE_LENGTH = 256;
const DETAIL_LENGTH = 4_096;

/**
 * How many op requests of one job may wait while the broker checks whether they have already run. That is enough for
 * every op that a gateway can repeat after a reconnect. `MAX_PARKED_LENGTH` limits the total length of their arguments,
 * in characters. It can be small, because a gateway should send one request at a time.
 */
const MAX_PARKED = OP_CACHE_SIZE;
const MAX_PARKED_LENGTH = 4 * MAX_PAYLOAD_BYTES;
/** While one op runs, up to `MAX_REFUSED + 1` other requests are rejected. Further ones get no answer. */
const MAX_REFUSED = 1_000;

/**
 * Handles `op.request` by starting, queuing or answering the op. A repeat of the running op shares that op's answer.
 */
export function opRequested(context: StepContext, message: OpRequest): void {
  const { jobId, sessionId, payload } = message;
  const { opId, op } = payload;
  const job = context.state.jobs.get(jobId);
  if (job === undefined) return keepWithOffer(context, message);
  if (job.ending !== null) {
    if (job.ending.closeOpId !== opId) return opCutOff(context, job, { sessionId, opId, op });
    answer(context, job, sessionId, payload, { ok: true, resultText: '{}' });
    return closeAnswered(context, job);
  }
  if (job.session !== null && job.session.sessionId !== sessionId) {
    answer(context, job, sessionId, payload, problem('op_expired', 'this job serves another session', false));
    return;
  }
  if (job.oversized.includes(opId)) {
    answer(context, job, sessionId, payload, tooLarge(op));
    return;
  }
  if (job.op !== null) {
    if (job.op.opId === opId) trackWait(context, job, message);
    else park(context, job, message);
    return;
  }
  start(context, job, message);
}

/** Keeps an op that arrives before `accept`, because ReelBolt's engine can send one as soon as the job is assigned. */
function keepWithOffer(context: StepContext, message: OpRequest): void {
  const { jobId, sessionId, payload } = message;
  const offer = context.state.offers.get(jobId);
  if (offer === undefined) return recordNoise(context, 'warn', 'op.unheld', { jobId, opId: payload.opId });
  offer.firstOp ??= message;
  const first = offer.firstOp.payload.opId;
  if (first === payload.opId) return;
  recordNoise(context, 'warn', 'op.crowded', { jobId, opId: first });
  answer(context, offer.job, sessionId, payload, problem('op_in_flight', `${first} is still running`, true));
}

/**
 * Queues an op request that arrives while another op is in progress. Rejecting it at once could be wrong, because
 * either op may be a repeat that the broker answers from its journal. If the session is open, the bridge asks the
 * broker whether the op has already run. Otherwise it only queues the request, and asks if the session opens later. A
 * request that would exceed `MAX_PARKED` or `MAX_PARKED_LENGTH` is rejected instead.
 */
function park(context: StepContext, job: Assignment, message: OpRequest): void {
  const { opId } = message.payload;
  if (job.parked.some((one) => one.payload.opId === opId)) return;
  const length = job.parked.reduce((sum, one) => sum + one.argsText.length, message.argsText.length);
  if (job.parked.length >= MAX_PARKED || length > MAX_PARKED_LENGTH) return refuseBusy(context, job, message);
  job.parked = [...job.parked, message];
  if (job.session?.state === 'open') recall(context, job, job.session, opId);
}

/**
 * Rejects an op with `op_in_flight` because another op runs. The gateway should have rejected the request itself. After
 * `MAX_REFUSED + 1` rejections during the same op, the bridge sends no answer.
 */
function refuseBusy(context: StepContext, job: Assignment, message: OpRequest): void {
  const { jobId, op } = job;
  if (op === null || op.refused > MAX_REFUSED) return;
  if (op.refused === MAX_REFUSED) log(context, 'warn', 'op.crowded', { jobId, opId: op.opId, refused: op.refused });
  op.refused += 1;
  const outcome = problem('op_in_flight', `${op.opId} is still running`, true);
  answer(context, job, message.sessionId, message.payload, outcome);
}

/**
 * Handles the broker's reply about whether a queued op has already run. A stored outcome is sent as the answer.
 * Otherwise the op starts, or is rejected if another op is running.
 */
export function opRecalled(context: StepContext, ref: OpRef, outcome: OpOutcome | null): void {
  const job = context.state.jobs.get(ref.jobId);
  const message = job?.parked.find((one) => one.payload.opId === ref.opId);
  if (job === undefined || message === undefined || job.epoch !== ref.epoch) return;
  job.parked = job.parked.filter((one) => one !== message);
  if (outcome !== null) answer(context, job, message.sessionId, message.payload, outcome);
  else if (job.op === null) start(context, job, message);
  else refuseBusy(context, job, message);
}

/** Answers a request that cannot be read but names a known job and an op. */
export function malformedOp(context: StepContext, malformed: Malformed): void {
  const { jobId, opId } = malformed;
  const { jobs, offers } = context.state;
  const job = jobId === undefined ? undefined : (jobs.get(jobId) ?? offers.get(jobId)?.job);
  if (malformed.type !== 'op.request' || job === undefined || opId === undefined) return;
  if (job.op?.opId === opId) return;
  // A gateway's job has exactly one session, so the job id can stand in for a missing session id.
  const sessionId = malformed.sessionId ?? job.session?.sessionId ?? job.jobId;
  if (job.ending !== null) return opCutOff(context, job, { sessionId, opId, op: '' });
  answer(context, job, sessionId, { opId, op: '' }, problem('invalid_request', malformed.detail, false));
}

function start(context: StepContext, job: Assignment, message: OpRequest): void {
  const { opId, op } = message.payload;
  const withheld = withholdUrls(message.argsText);
  if (withheld === null) {
    const text = `payload.args: more than ${MAX_SECRETS} URLs`;
    answer(context, job, message.sessionId, message.payload, problem('invalid_request', text, false));
    return;
  }
  const { text, secrets } = withheld;
  const timeoutMs = timeoutOf(job, message);
  const wakeMs = hasStandbyExecutor(context.state.standbyExecutors, job.jobType, 'standby') ? WAKE_MS : 0;
  const running: RunningOp = {
    opId,
    op,
    argsText: text,
    mayRunTask: op.startsWith(TASK_OP_PREFIX) && openLink(context.state)?.gatewayKind === 'own',
    secrets,
    timeoutMs,
    backstopAt: context.now + wakeMs + timeoutMs + TIMEOUT_BACKSTOP_MS,
    refused: 0,
    pending: null,
    progressSentAt: context.now - PROGRESS_INTERVAL_MS,
  };
  log(context, 'info', 'op.started', { jobId: job.jobId, opId, op: op.slice(0, 64), timeoutMs });
  job.op = running;
  trackWait(context, job, message);
  if (job.session?.state === 'open') return enqueue(context, job, job.session, running);
  if (job.session === null) {
    const { sessionId } = message;
    job.session = { sessionId, localId: localIdOf(sessionId), state: 'opening', dir: '' };
    keepJob(context, job);
  }
  openSession(context, job, job.session.localId);
}

function timeoutOf(job: Assignment, message: OpRequest): number {
  const own = message.payload.args['timeoutSec'];
  // The broker refuses an op that may run for more than a day.
  const limits = [MAX_SESSION_SEC, job.timeoutSec, message.payload.timeoutSec ?? job.timeoutSec];
  if (typeof own === 'number' && own > 0) limits.push(own);
  const ms = Math.max(1, Math.round(Math.min(...limits) * 1_000));
  return message.payload.op === 'close' ? Math.min(ms, CLOSE_TIMEOUT_MS) : ms;
}

export function opSettled(context: StepContext, ref: OpRef, local: OpOutcome, conflict: boolean): void {
  const job = context.state.jobs.get(ref.jobId);
  if (job === undefined || job.epoch !== ref.epoch || job.op?.opId !== ref.opId || job.session === null) return;
  const { op, session } = job;
  if (op.deferred !== undefined) return;
  if (conflict) log(context, 'warn', 'op.conflict', { jobId: job.jobId, opId: op.opId });
  const outcome = op.op === 'close' ? closeOutcome(local) : local;
  // Log only an error code. The program's exit code is in the executor's own `op.settled` line.
  const code = outcome.ok ? {} : { code: outcome.code };
  log(context, 'info', 'op.answered', { jobId: job.jobId, opId: op.opId, ...code });
  if (!outcome.ok && outcome.code === 'session_lost') return loseSession(context, job, outcome.message);
  if (op.pending !== null && maySendProgress(context, job)) sendProgress(context, job, op, op.pending);
  const link = openLink(context.state);
  if (op.op === 'close' && link !== null && isDrainOutdated(context.state) && isBoundToReplica(context.state)) {
    op.deferred = { outcome, until: context.now + DEFER_CLOSE_MS };
    link.renewAfter = 0;
  } else finish(context, job, session, op, outcome);
}

/**
 * Sends the answers to `close` ops that were delayed for a reconnect (replica.ts), once their wait is over. With `all`,
 * sends every delayed answer at once.
 */
export function answerDeferred(context: StepContext, all: boolean): void {
  const isOver = all || (openLink(context.state) !== null && !isDrainOutdated(context.state));
  for (const job of context.state.jobs.values()) {
    const { op, session } = job;
    if (op?.deferred === undefined || session === null) continue;
    if (isOver || context.now >= op.deferred.until) finish(context, job, session, op, op.deferred.outcome);
  }
}

function finish(context: StepContext, job: Assignment, session: Session, op: RunningOp, outcome: OpOutcome): void {
  job.op = null;
  job.wait = undefined;
  job.lastOpAt = context.now;
  const isSent = answer(context, job, session.sessionId, op, outcome);
  if (op.op !== 'close' || !outcome.ok) return;
  const limits = { answerMs: CLOSE_GRACE_MS, killMs: CLOSE_GRACE_MS, closeOpId: op.opId };
  endJob(context, job, { type: 'complete', outcome: 'succeeded' }, limits);
  if (isSent) closeAnswered(context, job);
}

/**
 * Turns a failed `close` op into a success if its executor died or hung, because the bridge has the broker close the
 * session in any case.
 */
function closeOutcome(outcome: OpOutcome): OpOutcome {
  if (outcome.ok) return outcome;
  const closesAnyway = ['executor_lost', 'timeout', 'interrupted_too_often'].includes(outcome.code);
  return closesAnyway ? { ok: true, resultText: '{}' } : outcome;
}

/** Cancels the ops that the broker did not settle in time, and answers `timeout`. An overdue `close` succeeds. */
export function expireOps(context: StepContext): void {
  for (const job of context.state.jobs.values()) {
    if (job.op === null || job.session === null || context.now < job.op.backstopAt) continue;
    const { jobId, epoch } = job;
    const { opId, op } = job.op;
    const ref = { jobId, epoch, localId: job.session.localId, opId };
    context.effects.push({ kind: 'cancelOp', ref });
    opSettled(context, ref, { ok: false, code: 'timeout', message: 'the op took too long', retryable: true }, false);
    log(context, 'warn', 'op.backstop', { jobId, opId, op: op.slice(0, 64) });
  }
}

export function opProgressed(context: StepContext, ref: OpRef, progress: Progress): void {
  const job = context.state.jobs.get(ref.jobId);
  if (job === undefined || job.epoch !== ref.epoch || job.op?.opId !== ref.opId) return;
  job.op.pending = progress;
  // Progress proves that the job still has an executor. That matters while an executor stops, because it then
  // unregisters its tasks but still finishes the running op.
  context.state.unserved.delete(job);
}

/** Sends pending progress, at most four times a second per op, and never during backpressure. */
export function flushProgress(context: StepContext): void {
  for (const job of context.state.jobs.values()) {
    const op = job.op;
    if (op?.pending == null || context.now < op.progressSentAt + PROGRESS_INTERVAL_MS) continue;
    if (maySendProgress(context, job)) sendProgress(context, job, op, op.pending);
  }
}

function maySendProgress(context: StepContext, job: Assignment): boolean {
  const link = openLink(context.state);
  return link !== null && !link.hasBackpressure && !link.answers.isFull && !link.answers.hasWaiting(job);
}

function sendProgress(
  context: StepContext,
  job: Assignment,
  op: RunningOp,
  { stage, percent, detail }: Progress,
): void {
  if (job.session === null) return;
  op.pending = null;
  op.progressSentAt = context.now;
  send(context, {
    type: 'progress',
    id: nextId(context),
    jobId: job.jobId,
    sessionId: job.session.sessionId,
    payload: {
      ...fenceOf(job),
      opId: op.opId,
      stage: stage.slice(0, STAGE_LENGTH) || op.op.slice(0, STAGE_LENGTH),
      ...(percent === undefined || !(percent >= 0) ? {} : { percent: Math.min(100, Math.floor(percent)) }),
      ...(detail === undefined ? {} : { detail: detail.slice(0, DETAIL_LENGTH) }),
    },
  });
}
