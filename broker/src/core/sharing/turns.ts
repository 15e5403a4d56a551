/** The turn of a resident executor. It saves loads, and ends by itself, so that no job starves. */
import { type Job, runsBefore } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import { type Core, hostTime } from '../state.js';

/** A turn lasts this many times as long as the executor took to start. */
const TURN_FACTOR = 10;

type Waiter = { readonly job: Job | undefined; readonly needs: Needs | null };

/** Whether a job of a loaded executor passes an earlier one, which waits for another resident executor. */
export function overtakes(core: Core, later: Waiter, earlier: Waiter): boolean {
  if (later.job === undefined || later.job.priority !== earlier.job?.priority) return false;
  if (core.residents.get(earlier.needs?.shared?.executor ?? '')?.isActive !== false) return false;
  const load = core.residents.get(later.needs?.shared?.executor ?? '')?.load;
  return load?.state === 'loaded' && hostTime(core) < load.since + TURN_FACTOR * load.startMs;
}

/**
 * The order of one round of dispatching. A job has had its place in the queue once a model loads for it. If urgent work
 * could still pass it, that work would wait for one load after the other, and the job would never run.
 */
export function orderOfRound(core: Core): (a: Job, b: Job) => boolean {
  const begun = new Set<Job>();
  for (const [job, { name }] of core.lanes.reserved) if (core.residents.get(name ?? '')?.isActive) begun.add(job);
  if (begun.size === 0) return runsBefore;
  return (a, b) => (begun.has(a) === begun.has(b) ? runsBefore(a, b) : begun.has(a));
}
