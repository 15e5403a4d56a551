/** Applies the owner's cap on the timeouts of an executor's jobs. A changed cap does not affect running jobs. */
import type { ExecutionTerms, Job, StoredExecution } from './job.js';
import type { Rules } from './needs.js';
import { usedMs } from './run-clock.js';

export function limitOf(job: Job, { timeout_ms: capMs, stop_ms: stopMs = 0 }: Rules): ExecutionTerms['limit'] {
  return capMs === undefined ? undefined : { timeoutMs: Math.min(capMs, job.definition.timeoutMs), stopMs };
}

/** Whether the executor of a `[[task]]` or of queued commands runs the job, and so gives its program time to save. */
export function isProgramRun({ name }: ExecutionTerms, task: string): boolean {
  return name === `task:${task}`;
}

/** The timeout of one run, in ms. */
export function timeoutOf({ job, terms }: { readonly job: Job; readonly terms: ExecutionTerms }): number {
  return terms.limit?.timeoutMs ?? job.definition.timeoutMs;
}

/**
 * Whether an execution has run for its timeout plus the grace period for stopping. Always false unless the owner has
 * capped its timeout. If its job has already ended or been requeued, for example by a cancellation, `stoppingMs` is the
 * time since then.
 */
export function isOverdue({ clock, terms: { limit } }: StoredExecution, hostNow: number, stoppingMs = 0): boolean {
  if (limit === undefined || clock === null) return false;
  // If the execution's clock was paused when its job ended, nothing restarts it. So add the time since that end.
  const ranMs = usedMs(clock, hostNow) + (clock.heldAt === null ? 0 : stoppingMs);
  return ranMs >= limit.timeoutMs + limit.stopMs;
}
