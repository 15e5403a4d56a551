/** The one exception to the order of the queue. It saves loads, and ends by itself, so that no job starves. */
import type { Job } from '../model/job.js';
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
