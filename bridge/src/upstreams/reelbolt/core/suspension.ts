/**
 * Decides how long `pause --now` or a `[guest]` rule may suspend a job. The executors read the decision from the status
 * file. The host's own timeouts stop during a suspension, but ReelBolt's gateway still enforces two deadlines.
 *
 * The first is the op's timeout. The host resumes the op just before that timeout. When it expires, ReelBolt's engine
 * repeats the request once, so the op still gets its full running time.
 *
 * The second is the expiry of the job token, which authorises the job's messages to the gateway. The job must end
 * before then (endings.ts), and the owner is shown that time. The token lasts a few minutes longer than the job's
 * timeout. A `[guest]` rule acts without the owner, so it suspends a job for at most that extra time.
 *
 * A Remotion session is never suspended. But while the host is paused or draining, the engine could not replay the
 * session here. So the bridge also keeps such a session until its job token is about to expire.
 */
import { CONTAINER_JOB_TYPE } from '@reelhost/reelbolt-protocol';
import type { JobView } from '../../../core/upstream.js';
import { ageLimitOf, tokenLimitOf } from './gateway-limits.js';
import { TIMEOUT_BACKSTOP_MS } from './ops.js';
import { cannotBeRebuilt, hasWorkLeft } from './phase.js';
import type { Assignment, BridgeState } from './state.js';
import { keepJob, log, type StepContext } from './step-context.js';

/** Ops that need little CPU time, and so are never suspended. */
const LIGHT_OPS: ReadonlySet<string> = new Set(['stage', 'publish', 'stat', 'read', 'list', 'close', 'ffprobe']);
/** An op of ReelBolt whose timeout is at most this long is never suspended. */
const SHORT_OP_MS = 30_000;

/** Whether the job keeps running while `pause --now` or a `[guest]` rule suspends the host's other work. */
export function runsOn(state: BridgeState, job: Assignment, now: number): boolean {
  const { op, wait, suspendedMs = 0 } = job;
  // Remotion's own timers do not survive a suspension.
  if (job.jobType === CONTAINER_JOB_TYPE) return true;
  // Keep running during a shutdown or `reelhost leave`, because a suspended job would fail at the drain's deadline.
  if (state.drain !== null || now < state.leavesBy) return true;
  if (op === null || wait === undefined) return false;
  if (LIGHT_OPS.has(op.op)) return true;
  const isByRule = state.holdsRunning && !state.isPausedNow;
  // A client of reelhost's gateway might not repeat a timed-out request, so a `[guest]` rule suspends the op for at
  // most half its timeout.
  if (job.atOwnGateway !== false) return isByRule && suspendedMs >= op.timeoutMs / 2;
  if (op.timeoutMs <= SHORT_OP_MS || wait.isRepeat || now >= wait.until) return true;
  return isByRule && suspendedMs >= tokenLimitOf(job) - ageLimitOf(job);
}

/**
 * Returns two times for a job of ReelBolt during `pause --now`. `finishBy` is when the job must have ended.
 * `continuesAt` is when its suspended op resumes despite the pause, and is set only if that is before `finishBy`.
 * Returns undefined for a job of reelhost's gateway, and for a job with no work left.
 */
export function pauseLimitsOf(state: BridgeState, job: Assignment, now: number): JobView['pauseLimits'] {
  if (job.atOwnGateway !== false || !hasWorkLeft(job)) return undefined;
  const finishBy = Math.min(tokenLimitOf(job), state.drain?.deadline ?? Number.POSITIVE_INFINITY);
  const until = job.op === null || runsOn(state, job, now) ? finishBy : (job.wait?.until ?? finishBy);
  return { finishBy, ...(until < finishBy && { continuesAt: until }) };
}

/**
 * Adds up each job's suspended time, and postpones the timeouts of the job and its op. Runs for every input, before
 * those timeouts are checked.
 */
export function trackSuspensions(context: StepContext): void {
  const { state, now } = context;
  for (const job of state.jobs.values()) {
    const { op, suspendedAt } = job;
    if (suspendedAt !== undefined) job.suspendedMs = (job.suspendedMs ?? 0) + now - suspendedAt;
    job.suspendedAt = undefined;
    // Extend the job's age limit to just before its job token expires. Do so even if no op is suspended, because the
    // owner is shown that time as the job's deadline.
    const isExtended = state.isPausedNow || cannotBeRebuilt(state, job);
    if (isExtended && job.wasSuspended !== true && pauseLimitsOf(state, job, now) !== undefined) {
      job.wasSuspended = true;
      keepJob(context, job);
    }
    if (!state.holdsRunning || op === null || runsOn(state, job, now)) continue;
    job.suspendedAt = now;
    op.backstopAt = now + op.timeoutMs + TIMEOUT_BACKSTOP_MS;
    if (suspendedAt !== undefined) continue;
    job.suspendedMs ??= 0;
    keepJob(context, job);
    log(context, 'info', 'job.suspended', { jobId: job.jobId, epoch: job.epoch });
  }
}
