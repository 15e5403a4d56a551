/** The owner's cap on the time of an executor's jobs. A run keeps the limit with which it has started. */
import type { ExecutionTerms, Job, StoredExecution } from './job.js';
import type { Rules } from './needs.js';
import { usedMs } from './run-clock.js';

export function limitOf(job: Job, { timeout_ms: capMs, stop_ms: stopMs = 0 }: Rules): ExecutionTerms['limit'] {
  return capMs === undefined ? undefined : { timeoutMs: Math.min(capMs, job.definition.timeoutMs), stopMs };
}

/** The timeout of one run, in ms. */
export function timeoutOf({ job, terms }: { readonly job: Job; readonly terms: ExecutionTerms }): number {
  return terms.limit?.timeoutMs ?? job.definition.timeoutMs;
}

/**
 * Whether a run has exceeded its timeout plus its grace period for stopping. `stoppingMs` is the time since its job
 * stopped waiting for the run, for example after a cancellation.
 */
export function isOverdue({ clock, terms: { limit } }: StoredExecution, hostNow: number, stoppingMs = 0): boolean {
  if (limit === undefined || clock === null) return false;
  // A clock that was paused when the job ended is never resumed, so add the time since then.
  const ranMs = usedMs(clock, hostNow) + (clock.heldAt === null ? 0 : stoppingMs);
  return ranMs >= limit.timeoutMs + limit.stopMs;
}
