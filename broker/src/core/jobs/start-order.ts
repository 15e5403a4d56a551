/** Lists waiting jobs in the order in which they can be expected to start. */
import { isFinal, type Job, runsBefore } from '../model/job.js';
import type { Core } from '../state.js';

/** Lists due jobs first, then jobs that wait for a dependency, then jobs that wait for a time. */
export function nextJobs(core: Core, limit: number, isWanted: (job: Job) => boolean): Job[] {
  const found: Job[] = [];
  for (const job of core.jobs.values()) {
    if (job.state !== 'executing' && !isFinal(job.state) && isWanted(job)) found.push(job);
  }
  return found.sort(byStart).slice(0, limit);
}

function byStart(a: Job, b: Job): number {
  const later = rankOf(a) - rankOf(b) || (rankOf(a) === 2 ? (a.dueAt ?? 0) - (b.dueAt ?? 0) : 0);
  return later || (runsBefore(a, b) ? -1 : 1);
}

function rankOf({ blockers, state }: Job): 0 | 1 | 2 {
  if (blockers > 0) return 1;
  return state === 'available' ? 0 : 2;
}
