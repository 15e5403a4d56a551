/**
 * Decides whether a step must wait behind the jobs and clients that requested the same resources earlier. It normally
 * must, unless it borrows the resources from an ancestor. But it overtakes work that is blocked by a running script.
 * That script may be waiting for the step, so all three could otherwise wait for ever.
 */
import { isAhead } from '../model/hold.js';
import { isSuspect, type Job, runsBefore } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import { Budget } from '../sharing/budget.js';
import { isShutOut } from '../sharing/card-choice.js';
import { overtakes } from '../sharing/turns.js';
import { awaitedNeeds, awaitedOfResident } from '../sharing/units.js';
import type { Core } from '../state.js';
import { among, runsBehindSteps, whyBlocked } from './deadlock.js';
import { ancestorsOf, lendersAmong } from './lending.js';

/**
 * Returns what a step lacks because earlier jobs and clients wait for it too: the whole host, a resource, or nothing.
 * The caller has checked that running work leaves enough for the step.
 */
export function shortageInQueue(
  core: Core,
  step: Job,
  needs: Needs | null,
  budget: Budget,
): 'host' | 'resource' | null {
  // `budget` counts all earlier jobs and clients. If the step fits even so, it need not overtake any of them.
  if (core.claims.length + core.holdWaiters.size === 0 || budget.lack(needs, step) === null) return null;
  if (lendersAmong(ancestorsOf(core, step)).length > 0) return null;
  const earlier = needsAhead(core, step, needs);
  if (earlier.some(({ exclusive }) => exclusive || needs?.exclusive)) return 'host';
  const left = new Budget(core);
  for (const each of earlier) left.take(each);
  return needs !== null && left.scarce(needs).length > 0 ? 'resource' : null;
}

/** The needs of the waiters that a step must not overtake. */
function needsAhead(core: Core, step: Job, wanted: Needs | null): Needs[] {
  const runs = runsBehindSteps(core);
  // The step overtakes any job or client that `runs` block, because `runs` may be waiting for a step. To find such
  // work, this budget starts with the resources of `runs`, and then subtracts those of each blocked job or client.
  const blocked = new Budget(core, among(runs));
  const ahead: Needs[] = [];
  const clients = new Map([...core.holdWaiters].filter(([, waiter]) => !isShutOut(core, waiter.needs)));
  const addClientsBefore = (job: Job): void => {
    for (const [key, client] of clients) {
      if (isAhead(job, client) || core.holds.has(key)) continue;
      clients.delete(key);
      if (blocked.lack(client.needs) !== null) blocked.take(client.needs);
      else if (overtakes(core, { job: step, needs: wanted }, { request: client, needs: client.needs })) continue;
      else if (awaitedOfResident(core, client, wanted).length === 0) ahead.push(awaitedNeeds(core, client));
      // The client wants a unit that the step's resident executor holds, and gets it only after that executor's
      // eviction. So the step must wait even if other units are free. Count all resources as taken to enforce that.
      else ahead.push({ uses: core.policy.resources, exclusive: false });
    }
  };
  for (const { job, needs, peer } of core.claims) {
    if (!runsBefore(job, step)) continue;
    addClientsBefore(job);
    const isBehindSuspect = isSuspect(job) && runs.some((run) => run.connection === peer && isSuspect(run.job));
    if (isBehindSuspect || whyBlocked(core, job, runs, blocked, [peer]) !== undefined) blocked.take(needs);
    else if (!overtakes(core, { job: step, needs: wanted }, { job, needs })) ahead.push(needs);
  }
  addClientsBefore(step);
  return ahead;
}
