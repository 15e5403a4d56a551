/**
 * Finds the executor for a due job, or the job's blocker. The dispatcher acts on the answer, and `inspect` shows it.
 * Among the executors that could start the job, the one with the fewest executions gets it, then the lowest runtime id.
 * If no slot is free, a quick job may be prefetched by an executor that has opted in, so that the executor is not idle
 * while its last report is flushed.
 */

import { MAX_RESUME_ENTRIES, wholeOfQueue } from '@reelhost/protocol';
import { cleansUpAfter } from '../jobs/dependencies.js';
import { delaysFollowers } from '../jobs/holds.js';
import { mayServe } from '../jobs/ownership.js';
import { isBehind } from '../jobs/pacing.js';
import type { Execution } from '../model/execution.js';
import { endsSession, isSuspect, type Job } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import type { Route } from '../model/ready-lanes.js';
import type { Budget } from '../sharing/budget.js';
import { awaitsFirstQuery, capacityFault, residentCardFault } from '../sharing/card-holders.js';
import { freeSlots, takenQueueSlots } from '../sharing/coordinators.js';
import { blockingResidents, type Demand } from '../sharing/eviction.js';
import { activeWaitersOf, waitersOf, waitsForJobs } from '../sharing/nested-waits.js';
import { isDraining, needsOn, queueLimit } from '../sharing/policy.js';
import { candidates } from '../sharing/servers.js';
import type { Core } from '../state.js';
import { type Ancestors, ancestorsOf, lendersAmong, loanFault, stepShortage } from '../steps/lending.js';
import { shortageInQueue } from '../steps/step-queue.js';
import { belongsTo, countSteps } from '../steps/step-records.js';
import { stepRulesOf } from '../steps/step-rules.js';
import { pausesOn } from './named-pauses.js';

/**
 * The reasons why a job cannot start. A job with a later reason in this list is closer to starting.
 *
 * - `card`: the resident executor is loaded on a card that is too small for the job
 * - `parent`: the executor of one of a step's ancestors is disconnected, so that ancestor may no longer run
 * - `loan`: a step needs resources that its ancestors cannot lend it (see `loanFault`)
 * - `capacity`: the host has fewer resources than the job needs, or does not know yet whether they are cards
 * - `kept`: the job fits, but only on a unit that is kept for an earlier job (see sharing/share-plan.ts)
 */
const BLOCKERS = [
  'executor',
  'card',
  'parent',
  'loan',
  'stopping',
  'paused',
  'capacity',
  'queue',
  'slot',
  'host',
  'resource',
  'kept',
] as const;
type Blocker = (typeof BLOCKERS)[number];

export type Placement = { readonly needs: Needs | null } & (
  | { readonly blocker: null; readonly peer: Peer }
  | { readonly blocker: Blocker; readonly peer: Peer | null }
);

const UNSERVED: Placement = { blocker: 'executor', peer: null, needs: null };

export function findPlacement(
  core: Core,
  job: Job,
  route: Route,
  budget: Budget,
  peers = candidates(core, job, route),
): Placement {
  let best = UNSERVED;
  budget.advanceTo(job);
  const ancestors = ancestorsOf(core, job);
  const isStep = ancestors.length > 0;
  for (const peer of peers) {
    if (peer.isRetired || !mayServe(core, peer, job)) continue;
    if (peer.silentSince !== null || peer.refusingUntil === Number.POSITIVE_INFINITY) continue;
    if (route.large && !peer.extension) continue;
    const needs = needsOn(core, job, peer);
    // A step is never prefetched, because it could wait behind its own parent.
    const mayPrefetch =
      needs === null && job.interruptions === 0 && !route.large && !isStep && !budget.awaited.has(peer);
    let blocker = ruleBlocker(core, job, peer, needs, budget, ancestors);
    blocker ??= hasCapacity(core, job, peer, mayPrefetch) ? null : 'slot';
    if (isStep) blocker ??= stepShortage(core, ancestors, needs) ?? shortageInQueue(core, job, needs, budget);
    else if (needs !== null || !endsSession(job)) blocker ??= budget.lack(needs, job);
    if (blocker === null && budget.keeperBefore(needs, job) && !isAwaited(core, job)) blocker = 'kept';
    if (blocker === 'slot') budget.awaited.add(peer);
    if (blocker === null) {
      if (best.blocker !== null || comesBefore(core, peer, best.peer)) best = { blocker, peer, needs };
    } else if (best.blocker !== null && BLOCKERS.indexOf(blocker) > BLOCKERS.indexOf(best.blocker)) {
      best = { blocker, peer, needs };
    }
  }
  return best;
}

/**
 * Whether a running job waits for this one, as for its step or its part. No unit is kept from such a job, because the
 * running job may hold a share of that unit until then.
 */
function isAwaited(core: Core, job: Job): boolean {
  return core.lanes.isAwaited(job) || core.jobs.get(wholeOfQueue(job.definition.queue) ?? '')?.state === 'executing';
}

/** The job's demand for resources, if a resident executor must exit before the job can start. Otherwise null. */
export function evictionDemand(core: Core, job: Job, needs: Needs | null, budget: Budget): Demand | null {
  if (needs === null || core.residents.size === 0) return null;
  const borrows = lendersAmong(ancestorsOf(core, job), needs).length > 0;
  const demand = { needs: borrows ? { ...needs, uses: {} } : needs, job };
  const own = core.residents.get(needs.shared?.executor ?? '');
  const isLeaving = own !== undefined && own.load !== null && !own.isActive;
  if (isLeaving || blockingResidents(core, demand).length > 0) return demand;
  // Enough shares are free, but earlier work may wait for them, and leave this job those of an idle executor.
  const planned = { ...demand, units: budget.plannedShares(demand.needs, job) };
  return Object.keys(planned.units).length > 0 && blockingResidents(core, planned).length > 0 ? planned : null;
}

/**
 * Returns the blocker that the host's rules impose on a job, if any. An open session counts as started work, so pauses,
 * drains and queue limits do not block its jobs.
 */
function ruleBlocker(
  core: Core,
  job: Job,
  peer: Peer,
  needs: Needs | null,
  budget: Budget,
  ancestors: Ancestors,
): Blocker | null {
  const { queue, sessionId } = job.definition;
  if (needs !== null && (capacityFault(core, needs.uses) !== undefined || awaitsFirstQuery(core, needs.uses)))
    return 'capacity';
  if (residentCardFault(core, needs) !== undefined) return 'card';
  // If a draining resident executor is not running, do not start it again, not even for a job of an open session.
  if (peer.rules.draining === true && core.residents.get(needs?.shared?.executor ?? '')?.isActive === false)
    return 'stopping';
  // If this executor is already being started for the job, treat the job as running, so no pause or drain blocks it.
  const hasBegun = job.isReserved && core.lanes.reserved.get(job)?.name === peer.name;
  if (!hasBegun && pausesOn(core, job, peer).length > 0) return 'paused';
  // A spoiled executor holds no session, and a new one would be lost when the executor is replaced.
  if (sessionId !== null) return peer.isSpoiled && awaitsSuccessor(core, peer) ? 'stopping' : null;
  if (ancestors.some(({ connection }) => connection === null)) return 'parent';
  if (ancestors.length > 0 && loanFault(core, ancestors, needs) !== undefined) return 'loan';
  const hold = hasBegun ? null : drainOrPauseBlocker(core, job, peer, ancestors);
  if (hold !== null) return hold;
  return takenQueueSlots(core, queue) + budget.reservedIn(queue) >= queueLimit(core, queue) ? 'queue' : null;
}

/**
 * Returns whether a drain or a pause blocks a job. Both let running jobs finish, so they do not block a step or other
 * job that a running job waits for. There are three exceptions:
 *
 * - The waiting client has set `passive_wait` (see sharing/nested-waits.ts).
 * - The pause has suspended the waiting job.
 * - The executor may be stopped at any moment (see `awaitsSuccessor`).
 */
export function drainOrPauseBlocker(
  core: Core,
  job: Job,
  peer: Peer | null,
  ancestors: Ancestors,
): 'stopping' | 'paused' | null {
  const isStopping = peer !== null && isDraining(core, peer);
  const isPaused = isPausedFor(core, job, peer);
  if (!isStopping && !isPaused) return null;
  // Normally the job of a client that has set `passive_wait` stays blocked. It may start if only this executor drains
  // and no pause applies, because the executor's restart waits for running jobs instead of interrupting them.
  const find = isPaused || core.policy.draining ? activeWaitersOf : waitersOf;
  const waiters = ancestors.length > 0 ? ancestors : find(core, job);
  if (isStopping && (waiters.length === 0 || awaitsSuccessor(core, peer))) return 'stopping';
  return isPaused && (waiters.length === 0 || waiters.some(isSuspended)) ? 'paused' : null;
}

/**
 * Whether an executor is draining and may be stopped at any moment. Such an executor gets no job, not even one that a
 * running job waits for. Returns false while a job on this executor waits for other jobs, because the executor is not
 * restarted before that job has ended.
 */
function awaitsSuccessor(core: Core, peer: Peer): boolean {
  // A stopping host replaces no spoiled executor.
  if (peer.rules.draining !== true && (!peer.isSpoiled || core.policy.draining)) return false;
  return ![...core.executions.values()].some((run) => run.connection === peer && waitsForJobs(core, run));
}

function isSuspended({ job }: Execution): boolean {
  return typeof job.suspension?.since === 'number';
}

export function isPausedFor(core: Core, job: Job, peer: Peer | null): boolean {
  const { definition } = job;
  if (!core.isPaused || definition.sessionId !== null || stepRulesOf(core, job)?.ignore_pause) return false;
  return peer?.rules.ignore_pause !== true && core.policy.tasks.get(definition.task)?.ignore_pause !== true;
}

/** Whether the executor has a free slot for the job, or may prefetch it. */
function hasCapacity(core: Core, job: Job, peer: Peer, mayPrefetch: boolean): boolean {
  if (peer.refusingUntil > core.now.mono) return false;
  if (core.coordinators.size > 0 && peer.extension && peer.inFlight >= MAX_RESUME_ENTRIES) return false;
  const free = freeSlots(core, peer);
  if (isSuspect(job)) {
    const isCompetitor = (other: Job): boolean => isSuspect(other) && !belongsTo(job, other);
    return (
      free > 0 && ![...core.executions.values()].some((other) => other.connection === peer && isCompetitor(other.job))
    );
  }
  const { task, sessionId } = job.definition;
  return free > 0 || (mayPrefetch && free + peer.prefetch > 0 && peer.quickTasks.has(task) && sessionId === null);
}

function comesBefore(core: Core, a: Peer, b: Peer): boolean {
  const isFree = freeSlots(core, a) > 0;
  if (isFree !== freeSlots(core, b) > 0) return isFree;
  if (a.isPlaceholder !== b.isPlaceholder) return b.isPlaceholder;
  if (isBehind(core, a) !== isBehind(core, b)) return isBehind(core, b);
  if (a.inFlight !== b.inFlight) return a.inFlight < b.inFlight;
  return a.runtimeId < b.runtimeId;
}

/**
 * Returns the id of a job whose programs may still run and must stop before `job` starts, or undefined.
 *
 * - A cleanup job (`run_if`) waits for the programs of the jobs that it cleans up after.
 * - A step, or a job with steps, waits for the programs of its own last attempt.
 * - Any job waits for a while if its last attempt has reported an outcome but is still working. See `keepQueueSlot`.
 */
export function stoppingDependency(core: Core, job: Job): string | undefined {
  let cleaned: Set<string> | undefined;
  for (const hold of core.holds.values()) {
    const { jobId, isLeftover, turnIn } = hold;
    if (jobId === job.id && turnIn !== null) return jobId;
    if (!isLeftover || !delaysFollowers(core, hold)) continue;
    cleaned ??= cleansUpAfter(core, job);
    if (jobId === job.id ? job.step !== null || countSteps(core, job) > 0 : cleaned.has(jobId)) return jobId;
  }
  return undefined;
}
