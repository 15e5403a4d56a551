/** Decides which waiting jobs set their resources aside, so that later jobs cannot take them. */
import type { Job } from '../model/job.js';
import { isShutOut } from '../sharing/card-choice.js';
import type { Core } from '../state.js';
import { ancestorsOf, lendersAmong } from '../steps/lending.js';
import type { Round } from './decision.js';
import type { Placement } from './placement.js';

/** The blockers of a job that is in line, and waits only for other jobs to start or end. */
const IN_LINE: readonly Placement['blocker'][] = ['queue', 'slot', 'host', 'resource', 'kept'];

/**
 * Lets a waiting job claim its resources, if it may. Call it in the order of the round.
 *
 * A job that only waits for a slot of its executor or queue normally claims nothing. It does claim if it is exclusive,
 * or has been short of resources before. Otherwise later jobs could starve it, by taking the slot whenever the
 * resources are free, and the resources whenever the slot is free. But of the jobs that wait for their queue, only the
 * next one claims resources, which would otherwise stand idle until all jobs before it have run.
 *
 * A job that fits on a kept unit claims nothing, or it would hold back the jobs that may start there. Nor does
 * a job that is shut out of the cards, because the end of other work would not let it start.
 */
export function claim(core: Core, { budget, waitingQueues }: Round, job: Job, placement: Placement): void {
  const { blocker, needs, peer } = placement;
  if (blocker !== 'capacity' && !IN_LINE.includes(blocker)) return;
  const borrows = (): boolean => lendersAmong(ancestorsOf(core, job), needs).length > 0;
  const isOut = needs !== null && isShutOut(core, needs, job) && !borrows();
  core.gpus.hasShutOutJob ||= isOut;
  if (isOut || blocker === 'capacity') return;
  const isNext = !waitingQueues.has(job.definition.queue);
  waitingQueues.add(job.definition.queue);
  if (blocker === 'kept' || needs === null || peer === null) return;
  if (borrows()) return;
  if (blocker === 'resource' || blocker === 'host') job.isClaiming = true;
  if (!needs.exclusive && (!job.isClaiming || (blocker === 'queue' && !isNext))) return;
  const claimed = { job, needs, peer, keeps: blocker === 'resource' ? budget.keepable(needs, job) : undefined };
  budget.claim(claimed);
  core.claims.push(claimed);
}
