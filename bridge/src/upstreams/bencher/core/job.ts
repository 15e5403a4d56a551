/**
 * Takes a job from its claim to its terminal message: pulling → waiting for the host → running. The job continues
 * without a connection. Once the benchmark has started, or the runner has restarted, the runner only waits for the
 * existing broker job. It never enqueues that job again, so the benchmark cannot run twice.
 */
import type { ClaimedJob, Terminal } from '@reelhost/bencher-protocol';
import { RUNNING_STAGE } from '@reelhost/daemon/tasks/benchmark';
import type { OpOutcome } from '../../../core/work.js';
import { send } from './connection.js';
import { addToOutbox } from './outbox.js';
import { interruption } from './pause.js';
import { failed, measuresOf, terminalOf } from './results.js';
import { type Job, log, openLink, record, type StepContext } from './state.js';
import { GRACE_SEC, requestOf, taskIdOf } from './tasks.js';

/** How long a terminal message waits for the cancelled container to stop. */
const STOP_MS = 4_000;
const RESTARTED = 'the runner restarted before the benchmark began; submit the job again';
const FAILURES: ReadonlyMap<string, string> = new Map([
  ['cancelled', 'the job was cancelled on the runner'],
  ['not_found', 'the runner restarted and has no record of the benchmark; submit the job again'],
  ['secrets_lost', RESTARTED],
]);

export function claimed(context: StepContext, claim: ClaimedJob): void {
  const { state, now } = context;
  const { uuid } = claim;
  state.job = {
    uuid,
    claim,
    measures: measuresOf(claim),
    timeoutSec: claim.config.timeout,
    claimedAt: now,
    hasClaimDeadline: false,
    stage: 'pulling',
    stop: null,
  };
  log(context, 'info', 'job.accepted', { jobId: uuid, jobType: 'benchmark' });
  enter(context, state.job, 'pulling');
  submit(context);
}

/** Sends the pending cancels and the current job to the broker. It is called again on each new broker connection. */
export function submit(context: StepContext): void {
  const { job, cancelling } = context.state;
  for (const id of cancelling) context.effects.push({ kind: 'cancelTask', id });
  if (job === null || job.stop !== null) return;
  const { claim, stage } = job;
  if (claim === null && stage === 'pulling') return stop(context, failed(job.uuid, RESTARTED));
  const request = claim === null || stage === 'running' ? null : requestOf(claim, stage === 'pulling');
  context.effects.push({ kind: 'followTask', id: taskIdOf(job), request });
}

export function progressed(context: StepContext, id: string, stage: string): void {
  const { job } = context.state;
  if (job?.stage !== 'waiting' || id !== taskIdOf(job) || stage !== RUNNING_STAGE) return;
  enter(context, job, 'running');
  log(context, 'info', 'op.started', { jobId: job.uuid, op: 'benchmark' });
  signal(context, job.uuid, 'running');
}

export function settled(context: StepContext, id: string, outcome: OpOutcome): void {
  const { job, cancelling, settings } = context.state;
  cancelling.delete(id);
  if (job === null || id !== taskIdOf(job)) return;
  if (outcome.ok && job.stage !== 'pulling' && job.stop?.isFinal !== true) {
    // Report `running` in case the executor's progress report was missed. The server rejects `completed` without it.
    progressed(context, id, RUNNING_STAGE);
    return finish(context, job, terminalOf(job.uuid, outcome.resultText, job.measures, settings.maxMessageBytes));
  }
  if (job.stop !== null) return finish(context, job, job.stop.terminal);
  if (!outcome.ok)
    return finish(context, job, failed(job.uuid, failureOf(outcome.code, outcome.message), outcome.code));
  enter(context, job, 'waiting');
  log(context, 'info', 'job.waiting', { jobId: job.uuid });
  submit(context);
}

/**
 * Cancels the current job at the broker, and then reports `terminal` to the server. If the benchmark finishes before
 * the cancel takes effect, its result is reported instead. With `isFinal`, such a result is discarded.
 */
export function stop(context: StepContext, terminal: Terminal, isFinal = false): void {
  const { job, cancelling } = context.state;
  if (job === null || job.stop !== null) return;
  job.stop = { terminal, by: context.now + STOP_MS, isFinal };
  cancelling.add(taskIdOf(job));
  context.effects.push({ kind: 'cancelTask', id: taskIdOf(job) });
}

export function expire(context: StepContext): void {
  const { job } = context.state;
  if (job === null) return;
  if (job.stop !== null && context.now >= job.stop.by) finish(context, job, job.stop.terminal);
  else if (job.stage === 'running') interrupt(context, job);
  else limitWait(context, job);
}

/**
 * Fails a running benchmark if the host's pause applies to running jobs. Bencher's protocol cannot hand a job back. If
 * the benchmark completed after the pause, the server would store its distorted timings.
 */
function interrupt(context: StepContext, job: Job): void {
  const error = interruption(context.state);
  if (error === null) return;
  // If the job was restored from the journal, its benchmark may have ended long before the pause. So wait until the
  // broker is ready, and keep the result if the broker has one.
  const isRestored = job.claim === null;
  if (isRestored && context.state.broker !== 'ready') return;
  stop(context, failed(job.uuid, error), !isRestored);
}

/**
 * Fails a job that has waited too long for its start. Some servers cancel such a job without giving a reason, so the
 * runner fails it shortly before their deadline.
 */
function limitWait(context: StepContext, job: Job): void {
  const { state, now } = context;
  job.hasClaimDeadline = openLink(state)?.server?.hasClaimDeadline ?? job.hasClaimDeadline;
  const ownSec = state.settings.maxWaitMs / 1_000;
  const serverSec = job.hasClaimDeadline && job.timeoutSec !== undefined ? job.timeoutSec + GRACE_SEC : Infinity;
  const limitSec = Math.min(ownSec, serverSec);
  if (now < job.claimedAt + limitSec * 1_000) return;
  const limit = serverSec < ownSec ? `the job's timeout plus ${GRACE_SEC} s` : '--max-wait-sec';
  const host = state.paused ? 'the host was paused' : 'the host was busy';
  const why = job.stage === 'pulling' ? `its image was not pulled${state.paused ? `, and ${host}` : ''}` : host;
  const error = `the benchmark did not start within ${limitSec} s (${limit}): ${why}`;
  stop(context, failed(job.uuid, error, serverSec < ownSec ? 'timeout' : undefined));
}

/**
 * Sends `running` or `heartbeat`. The server accepts them only on the connection that claimed the job, and ignores them
 * without a reply on any other.
 */
export function signal(context: StepContext, job: string, event: 'running' | 'heartbeat'): void {
  const { link } = context.state;
  if (link.phase !== 'executing') return;
  send(context, { event });
  link.pending.push({ kind: 'liveness', event, job, sentAt: context.now });
}

function failureOf(code: string, message: string): string {
  if (code !== 'executor_lost') return FAILURES.get(code) ?? message;
  return `the runner crashed or rebooted during the benchmark (${message}); submit the job again`;
}

function enter(context: StepContext, job: Job, stage: Job['stage']): void {
  job.stage = stage;
  record(context, job.uuid, { uuid: job.uuid, measures: job.measures, timeoutSec: job.timeoutSec, stage });
}

function finish(context: StepContext, { claimedAt, timeoutSec = 0 }: Job, terminal: Terminal): void {
  context.state.job = null;
  addToOutbox(context, terminal, claimedAt + timeoutSec * 1_000);
}
