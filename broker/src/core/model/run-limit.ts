/** The owner's cap on the time of an executor's jobs. A run keeps the limit with which it has started. */
import type { ExecutionTerms, Job } from './job.js';
import type { Rules } from './needs.js';

export function limitOf(job: Job, { timeout_ms: capMs, stop_ms: stopMs = 0 }: Rules): ExecutionTerms['limit'] {
  return capMs === undefined ? undefined : { timeoutMs: Math.min(capMs, job.definition.timeoutMs), stopMs };
}

/** The timeout of one run, in ms. */
export function timeoutOf({ job, terms }: { readonly job: Job; readonly terms: ExecutionTerms }): number {
  return terms.limit?.timeoutMs ?? job.definition.timeoutMs;
}
