/**
 * Ends jobs and sends their terminal messages. phase.ts lists a job's phases.
 *
 * The engine's `close` op ends a job with `complete` (succeeded), and the gateway's `cancel` with `complete`
 * (cancelled). An error, a timeout or a stop by the host ends it with `fail`. The message is journaled first, and sent
 * when the local work has stopped or at a deadline. It is kept until a heartbeat's reply confirms it (leases.ts), so it
 * may be sent again after a reconnect.
 *
 * A job that `loseJob` (leases.ts) drops, for example because its lease has expired, gets no terminal message. Neither
 * does a job that the gateway did not resume after a reconnect, unless the gateway then cancels it.
 *
 * A gateway stops waiting for a job's ops after a cancel, but ReelBolt's gateway keeps waiting after a `fail`. So the
 * bridge answers a failing job's ops with `op_expired`, which tells the engine that the session is lost. These answers
 * go out right before the `fail`. Any sooner, the engine could replay the session while the old op still runs. Any
 * later, the gateway would discard them. If a busy session is between two ops, its `fail` therefore waits briefly for
 * the next op.
 */
import { CANCEL_GRACE_SEC, type Cancel, CONTAINER_JOB_TYPE, printable } from '@reelhost/reelbolt-protocol';
import { answer, problem } from './answers.js';
import { isOwnGateway } from './gateway-kind.js';
import { ageLimitOf, BACKSTOP_MS, tokenLimitOf } from './gateway-limits.js';
import { confirmLease, loseJob, lossReasonOf } from './leases.js';
import { recordNoise } from './noise.js';
import { cannotBeRebuilt, isReplayed, isTearingDown, phaseOf } from './phase.js';
import { type Assignment, type Ending, HANDED_BACK, type OpenLink, type RequestedOp, type Terminal } from './state.js';
import {
  dropRow,
  keepJob,
  log,
  openLink,
  type StepContext,
  sendTerminal,
  TEARDOWN_RETRY_MS,
  tearDown,
} from './step-context.js';

/** A cancel is answered this long before its deadline, to allow for a slow network. */
const ANSWER_MARGIN_MS = 800;
/** The time for cleaning up between killing the work and answering the cancel. */
const CLEAN_MARGIN_MS = 1_200;
/** After a cancel, a process that ignores SIGTERM is killed after this time at the latest. */
const MAX_KILL_GRACE_MS = 8_000;
/** How long the bridge waits for the gateway to resend unanswered ops, after a job is resumed on a new connection. */
const REPLAY_MS = 2_000;
/**
 * How long the bridge waits between answering the `close` op and sending `complete`, except at reelhost's gateway.
 * ReelBolt's gateway cannot use that `complete` (gateway-kind.ts). It ends the job itself within 5 s, and then discards
 * the message. The bridge still sends it, because another kind of gateway may wait for it.
 */
const LATE_COMPLETE_MS = 6_000;
/** A session whose last op was answered this recently counts as busy, because its next op may be in transit. */
const NEXT_OP_MS = 2_000;
/** How long ReelBolt's engine remembers that a device is online for a job type. */
const CHOICE_CACHE_MS = 5_000;
/**
 * The maximum number of ops whose `op_expired` answer is delayed until just before the job's `fail` message. Further
 * ops are answered at once.
 */
const MAX_CUT_OFF = 16;
/** How many times a request to close a session is repeated before the bridge logs an error and frees the slot. */
const TEARDOWN_TRIES = 12;

/**
 * Error codes for bad input of a job. Every other failure is the runner's own (specification: Error and failure
 * classes).
 */
const INPUT_CODES: ReadonlySet<string> = new Set(['invalid_media', 'input_unreadable', 'input_invalid']);

/** Makes a `fail` message. Failures of the input are never retryable. */
export function failure(code: string, message: string, retryable: boolean): Terminal {
  const failClass = INPUT_CODES.has(code) ? 'input' : 'runner';
  // ReelBolt's gateway stores the message in PostgreSQL, which refuses NUL.
  return { type: 'fail', failClass, code, message: printable(message), retryable: retryable && failClass !== 'input' };
}

/** Ends the job. No more ops start, its session is closed, and `terminal` becomes due within `answerMs`. */
export function endJob(
  context: StepContext,
  job: Assignment,
  terminal: Terminal,
  limits: {
    readonly answerMs: number;
    readonly killMs: number;
    readonly closeOpId?: string;
    readonly closeReason?: string | undefined;
  },
): void {
  const { answerMs, closeOpId = null } = limits;
  const isActive = job.ending === null || isTearingDown(context.state, job.jobId);
  const open = openOps(job);
  stopOps(job, { terminal, sendBy: context.now + answerMs, sent: null, closeOpId });
  for (const op of open) opCutOff(context, job, op);
  keepJob(context, job);
  const how = terminal.type === 'complete' ? terminal.outcome : terminal.code;
  const why = terminal.type === 'fail' ? terminal.message : null;
  log(context, 'info', 'job.ending', { jobId: job.jobId, epoch: job.epoch, how, why });
  if (job.session !== null && isActive)
    tearDown(context, job.jobId, job.session.localId, limits.killMs, limits.closeReason);
}

function openOps({ session, op, parked }: Assignment): RequestedOp[] {
  const waiting = parked.map(({ sessionId, payload }) => ({ sessionId, opId: payload.opId, op: payload.op }));
  return op === null || session === null
    ? waiting
    : [{ sessionId: session.sessionId, opId: op.opId, op: op.op }, ...waiting];
}

/**
 * Answers an op of an ending job with `op_expired`, either now or right before the job's `fail`. The op gets no answer
 * if the gateway has cancelled the job, or has not resumed it after a reconnect.
 */
export function opCutOff(context: StepContext, job: Assignment, requested: RequestedOp): void {
  const { ending } = job;
  if (ending?.terminal == null || isCancelled(ending)) return;
  const { terminal, sent, cutOff = [] } = ending;
  if (cutOff.some(({ opId }) => opId === requested.opId)) return;
  if (terminal.type === 'fail' && sent === null && cutOff.length < MAX_CUT_OFF) ending.cutOff = [...cutOff, requested];
  else expire(context, job, terminal, requested);
}

function expire(context: StepContext, job: Assignment, terminal: Terminal, requested: RequestedOp): void {
  const message = terminal.type === 'fail' ? terminal.message : 'the session is closed';
  answer(context, job, requested.sessionId, requested, problem('op_expired', message, false));
}

/**
 * Schedules the job's `complete`, and records the sequence number of the answer to its `close` op. Call it right after
 * sending that answer.
 */
export function closeAnswered(context: StepContext, { ending }: Assignment): void {
  if (ending === null) return;
  ending.closeAnswer = openLink(context.state)?.seq;
  ending.sendBy = context.now + (isOwnGateway(context.state) ? 0 : LATE_COMPLETE_MS);
}

export function isCancelled({ terminal }: Ending): boolean {
  return terminal?.type === 'complete' && terminal.outcome === 'cancelled';
}

function stopOps(job: Assignment, ending: Ending): void {
  job.op = null;
  job.parked = [];
  job.ending = ending;
}

/**
 * Handles the gateway's `cancel` by ending the job. The message names no epoch, so it applies to the current one.
 *
 * There is one exception. Just after a job was assigned again, a cancel with the reason `lease_lost` may refer to the
 * earlier epoch. The bridge then keeps the job, and checks its lease with a heartbeat.
 */
export function cancelled(context: StepContext, jobId: string, cancel: Cancel): void {
  const answerMs = Math.max(0, Math.min(CANCEL_GRACE_SEC, cancel.graceSec) * 1_000 - ANSWER_MARGIN_MS);
  const killMs = Math.max(0, Math.min(MAX_KILL_GRACE_MS, answerMs - CLEAN_MARGIN_MS));
  const offer = context.state.offers.get(jobId);
  const job = offer?.job ?? context.state.jobs.get(jobId);
  if (job !== undefined && cancel.reason === 'lease_lost' && openLink(context.state)?.reassigned.has(job)) {
    recordNoise(context, 'info', 'cancel.ambiguous', { jobId, epoch: job.epoch });
    if (offer === undefined) confirmLease(context, job);
    else offer.needsConfirmation = true;
    return;
  }
  const ending = job?.ending;
  // Ignore a repeated cancel unless it shortens the deadline, because each `endJob` writes to the journal.
  const isRepeated = ending != null && isCancelled(ending) && context.now + answerMs >= ending.sendBy;
  const note = job === undefined || isRepeated ? recordNoise : log;
  note(context, 'info', 'cancel.received', { jobId, reason: cancel.reason, held: job !== undefined });
  context.state.offers.delete(jobId);
  if (job === undefined || isRepeated || phaseOf(context.state, job) === 'sent') return;
  const isLoss = cancel.reason === 'lease_lost' || cancel.reason === 'revoked';
  const closeReason = isLoss ? lossReasonOf(job, cancel.reason) : undefined;
  endJob(context, job, { type: 'complete', outcome: 'cancelled' }, { answerMs, killMs, closeReason });
}

export function deliverEndings(context: StepContext): void {
  for (const job of context.state.jobs.values()) {
    const ending = job.ending;
    const phase = phaseOf(context.state, job);
    if (ending?.terminal == null || phase === 'sent') continue;
    const due = context.now >= ending.sendBy || (ending.closeOpId === null && phase === 'owed');
    const link = openLink(context.state);
    if (!due || link === null) continue;
    if (link.answers.hasWaiting(job) && !isCancelled(ending)) continue;
    const { terminal } = ending;
    const isHandBack = terminal.type === 'fail' && terminal.code === HANDED_BACK;
    // Send no `op_expired` when handing a job back to reelhost's gateway. That gateway ends the unanswered op itself,
    // and would record the answer as a failure.
    if (!isHandBack || !isOwnGateway(context.state)) {
      const notBefore = Math.max(
        link.resendsUntil,
        nextOpBy(context, job),
        isHandBack ? choiceCachedUntil(context) : 0,
      );
      if (terminal.type === 'fail' && context.now < notBefore) continue;
      for (const requested of ending.cutOff ?? []) expire(context, job, terminal, requested);
    }
    ending.cutOff = undefined;
    const mayRun = isHandBack && phase === 'stopping';
    sendTerminal(
      context,
      job,
      mayRun ? { ...terminal, message: `${terminal.message}; its work may still run` } : terminal,
    );
    ending.sent = link.seq;
  }
}

function nextOpBy({ state }: StepContext, { ending, lastOpAt }: Assignment): number {
  return (ending?.cutOff ?? []).length > 0 || state.drain?.fast === true ? 0 : lastOpAt + NEXT_OP_MS;
}

/**
 * Returns the time until which ReelBolt's engine may still believe that this host takes Remotion sessions. The engine
 * caches that fact when it starts a session. A hand-back waits until then, or else the engine could queue the replay
 * for this host despite its `drain`. Returns 0 during a forced shutdown, which does not wait.
 */
function choiceCachedUntil({ state }: StepContext): number {
  if (state.drain?.fast === true) return 0;
  const sessions = [...state.jobs.values()].filter(({ jobType }) => jobType === CONTAINER_JOB_TYPE);
  return Math.max(0, ...sessions.map(({ acceptedAt }) => acceptedAt + CHOICE_CACHE_MS));
}

/**
 * Marks unconfirmed terminal messages as unsent when a connection ends, so that the next connection can send them
 * again. Also drops the jobs that the gateway had not resumed on the ended connection.
 */
export function unsendEndings(context: StepContext): void {
  for (const job of context.state.jobs.values()) {
    if (phaseOf(context.state, job) === 'silent') loseJob(context, job, 'not_resumed');
    job.lastResponse = null;
    if (job.ending !== null) job.ending = { ...job.ending, sent: null, closeAnswer: undefined };
  }
}

/**
 * Continues the jobs that the gateway's `welcome` lists as resumed, and stops all others. A stopped job stays in memory
 * so that the bridge can answer a `cancel` for it. The bridge does so even if the job had already finished, in which
 * case the gateway discards the answer.
 */
export function resumed(context: StepContext, link: OpenLink, kept: ReadonlyMap<string, number>): void {
  for (const job of context.state.jobs.values()) {
    if (kept.get(job.jobId) === job.epoch) {
      log(context, 'info', 'job.resumed', { jobId: job.jobId, epoch: job.epoch });
      job.atOwnGateway ??= isOwnGateway(context.state);
      link.resendsUntil = context.now + REPLAY_MS;
      // At ReelBolt, a reconnect must not shorten the wait before `complete` (`LATE_COMPLETE_MS`). Another replica of
      // the gateway may have received the answer to `close`, and may still be ending the job.
      if (job.ending?.closeOpId != null)
        job.ending.sendBy = Math.max(link.resendsUntil, job.atOwnGateway ? 0 : job.ending.sendBy);
    } else {
      if (job.ending === null)
        log(context, 'warn', 'lease.lost', { jobId: job.jobId, epoch: job.epoch, why: 'not_resumed' });
      if (job.ending === null && job.session !== null)
        tearDown(context, job.jobId, job.session.localId, MAX_KILL_GRACE_MS, lossReasonOf(job, 'not_resumed'));
      stopOps(job, { terminal: null, sendBy: context.now, sent: null, closeOpId: null });
      dropRow(context, job.jobId);
    }
  }
}

/** Ends sessions over their age or idle limit. */
export function endOverdue(context: StepContext): void {
  for (const job of context.state.jobs.values()) {
    if (job.ending !== null || context.now < overdueAt(context, job)) continue;
    const idle = context.now < tooOldAt(job);
    const failsRun = isReplayed(job) === false;
    if (!idle && failsRun && job.wasSuspended === true) {
      const terminal = failure(
        'shutting_down',
        "the host's owner paused the host for longer than the job can wait",
        true,
      );
      endJob(context, job, terminal, { answerMs: 1_500, killMs: 0, closeReason: 'pause_too_long' });
      continue;
    }
    const text = idle ? `no op for ${job.idleTimeoutSec} s` : `the session is older than ${job.timeoutSec} s`;
    const limits = { answerMs: CANCEL_GRACE_SEC * 1_000, killMs: MAX_KILL_GRACE_MS };
    const workspaceReason = cannotBeRebuilt(context.state, job) ? 'workspace_timed_out' : undefined;
    endJob(context, job, failure('timeout', text, false), {
      ...limits,
      closeReason: failsRun ? 'timed_out' : workspaceReason,
    });
  }
}

/**
 * Returns the time at which the bridge ends the job as too old or idle for too long. The idle limit does not apply
 * while an op runs, or while `cannotBeRebuilt` is true.
 */
function overdueAt({ state }: StepContext, job: Assignment): number {
  const age = tooOldAt(job);
  if (job.op !== null || cannotBeRebuilt(state, job)) return age;
  return Math.min(age, job.lastOpAt + job.idleTimeoutSec * 1_000 + BACKSTOP_MS);
}

function tooOldAt(job: Assignment): number {
  return job.wasSuspended === true || job.suspendedMs !== undefined ? tokenLimitOf(job) : ageLimitOf(job);
}

/**
 * Asks the broker again to close each session that has not closed in time. With `all`, it asks for every closing
 * session, which is needed after a reconnect to the broker.
 */
export function retryTeardowns(context: StepContext, all: boolean): void {
  for (const teardown of context.state.teardowns.values()) {
    if (!all && context.now < teardown.retryAt) continue;
    if (!all && teardown.tries >= TEARDOWN_TRIES) {
      log(context, 'error', 'session.stuck', { sessionId: teardown.localId, jobId: teardown.jobId });
      context.state.teardowns.delete(teardown.localId);
      continue;
    }
    const graceMs = Math.min(teardown.graceMs, CLEAN_MARGIN_MS);
    teardown.tries += 1;
    teardown.retryAt = context.now + graceMs + TEARDOWN_RETRY_MS;
    context.effects.push({ kind: 'closeSession', localId: teardown.localId, graceMs, reason: teardown.reason });
  }
}
