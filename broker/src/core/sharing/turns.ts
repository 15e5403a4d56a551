/**
 * Gives a resident executor a turn, which is a period after its load in which its jobs may overtake earlier work. That
 * saves loads. The turn has a time limit, so that no job starves.
 */
import type { HoldWaiter } from '../model/hold.js';
import { type Job, runsBefore } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import type { Resident } from '../model/resident.js';
import { type Core, hostTime } from '../state.js';

/**
 * After its start, a resident executor's jobs may overtake earlier work for a while. Without `turn_ms`, that period is
 * this many times as long as the start took.
 */
const TURN_FACTOR = 10;

/**
 * A job or a client's hold request that competes for resources. If neither `job` nor `request` is set, it stands for
 * work that cannot be overtaken, such as work that has already started.
 */
export interface Waiter {
  readonly needs: Needs | null;
  readonly job?: Job | undefined;
  readonly request?: HoldWaiter | undefined;
}

/**
 * Whether a job of a running resident executor may start before earlier work of the same priority. By default it
 * overtakes only jobs that wait for another resident executor. With `turn_ms` it overtakes all work, except its
 * executor's own jobs and whole-host jobs.
 */
export function overtakes(core: Core, later: Waiter, earlier: Waiter): boolean {
  if (later.job === undefined || later.job.priority !== (earlier.job ?? earlier.request)?.priority) return false;
  const resident = residentOf(core, later.needs);
  if (resident?.load?.state !== 'loaded') return false;
  const turnMs = core.policy.executors.get(resident.name)?.turn_ms;
  if (hostTime(core) >= resident.load.since + (turnMs ?? TURN_FACTOR * resident.load.startMs)) return false;
  const competitor = residentOf(core, earlier.needs);
  if (turnMs === undefined) return earlier.job !== undefined && competitor?.isActive === false;
  return competitor !== resident && earlier.needs?.exclusive !== true;
}

/** The resident executor whose hold this work shares. */
export function residentOf(core: Core, needs: Needs | null): Resident | undefined {
  return needs?.shared && core.residents.get(needs.shared.executor);
}

/**
 * Returns the order in which the dispatcher considers jobs. A job comes first once a resident executor is starting for
 * it. Otherwise jobs of higher priority could evict that executor after every start, and the job would never run.
 */
export function orderOfRound(core: Core): (a: Job, b: Job) => boolean {
  const begun = new Set<Job>();
  for (const [job, { name }] of core.lanes.reserved) if (core.residents.get(name ?? '')?.isActive) begun.add(job);
  if (begun.size === 0) return runsBefore;
  return (a, b) => (begun.has(a) === begun.has(b) ? runsBefore(a, b) : begun.has(a));
}
