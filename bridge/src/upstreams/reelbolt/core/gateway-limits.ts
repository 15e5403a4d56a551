/** Derives the bridge's deadlines for an op and its job from the gateway's timeouts. */
import type { Assignment, OpRequest } from './state.js';
import type { StepContext } from './step-context.js';

/** A suspended op is continued this long before the gateway's timeout for it. */
const OP_MARGIN_MS = 3_000;
/**
 * How long a job that was suspended may outlast its timeout. The job token lasts 300 s longer than the timeout, and the
 * last 15 s are left for ending the job.
 */
const TOKEN_GRACE_MS = 285_000;
/** The gateway should end a session at its age or idle timeout. If it does not, the bridge does so this much later. */
export const BACKSTOP_MS = 15_000;

/** Returns when the bridge times out a job that was never suspended. */
export function ageLimitOf({ acceptedAt, timeoutSec }: Assignment): number {
  return acceptedAt + timeoutSec * 1_000 + BACKSTOP_MS;
}

export function tokenLimitOf({ acceptedAt, timeoutSec }: Assignment): number {
  return acceptedAt + timeoutSec * 1_000 + TOKEN_GRACE_MS;
}

/** Records how long the gateway waits for this op. Resending the request after a reconnect does not extend the wait. */
export function trackWait({ now }: StepContext, job: Assignment, { payload }: OpRequest): void {
  const { opId, timeoutSec = job.timeoutSec } = payload;
  const isRepeat = job.wait?.opId === opId;
  if (isRepeat && now < (job.wait?.until ?? now)) return;
  job.wait = { opId, until: now + timeoutSec * 1_000 - OP_MARGIN_MS, isRepeat };
}
