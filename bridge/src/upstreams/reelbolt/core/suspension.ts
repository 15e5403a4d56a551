/**
 * Keeps a job that nobody would replay through `pause --now`. The executor suspends its programs and their timeouts,
 * and heartbeats renew its lease. Two clocks of the gateway run on:
 *
 * - The op's timeout. The pause must end within it. ReelBolt's engine then repeats the request once, so a resumed op
 *   still has all the time that it was given.
 * - The job token. The gateway discards every later message about the job, so the job must end within it.
 *
 * At the earlier of them the op is answered and the job fails, while the gateway still listens.
 */
import { endJob, failure } from './endings.js';
import { tokenLimitOf } from './gateway-limits.js';
import { hasWorkLeft, isReplayed } from './hand-back.js';
import { TIMEOUT_BACKSTOP_MS } from './ops.js';
import type { Assignment, BridgeState } from './state.js';
import { keepJob, log, type Turn } from './turn.js';

/** When the pause and the job must be over. Undefined unless `pause --now` suspends this job. */
export function pauseLimitsOf(
  { drain }: BridgeState,
  job: Assignment,
): { readonly resumeBy: number; readonly finishBy: number } | undefined {
  if (isReplayed(job) !== false || !hasWorkLeft(job)) return undefined;
  const never = Number.POSITIVE_INFINITY;
  const { until = never, isRepeat = false } = job.wait ?? {};
  const finishBy = Math.min(tokenLimitOf(job), isRepeat ? until : never, drain?.deadline ?? never);
  return { resumeBy: Math.min(until, finishBy), finishBy };
}

/** Runs in every step, before the bridge's own timeouts. */
export function suspendWhilePaused(turn: Turn): void {
  const { state, now } = turn;
  if (!state.isPausedNow) return;
  for (const job of state.jobs.values()) {
    const limits = pauseLimitsOf(state, job);
    if (limits === undefined) continue;
    // After a restart, the recorded wait may be that of an op which has been answered.
    const failAt = job.op === null ? tokenLimitOf(job) : limits.resumeBy;
    if (now >= failAt && state.drain?.fast !== true) giveUp(turn, job);
    else suspend(turn, job);
  }
}

function suspend(turn: Turn, job: Assignment): void {
  if (job.op !== null) job.op.backstopAt = turn.now + job.op.timeoutMs + TIMEOUT_BACKSTOP_MS;
  if (job.wasSuspended === true) return;
  job.wasSuspended = true;
  keepJob(turn, job);
  log(turn, 'info', 'job.suspended', { jobId: job.jobId, epoch: job.epoch });
}

function giveUp(turn: Turn, job: Assignment): void {
  const terminal = failure('shutting_down', "the host's owner paused the host for longer than the job can wait", true);
  endJob(turn, job, terminal, { answerMs: 1_500, killMs: 0, closeReason: 'pause_too_long' });
}
