/** Explains why a job waits, and who holds or wants each resource. Changes nothing. */

import { labelOf, type PauseTarget } from '@reelhost/daemon/pauses/pause-target';
import { type DemandView, type ResourcesView, type WaitingView, wholeOfQueue } from '@reelhost/protocol';
import { opOf } from '../jobs/job-contents.js';
import { isBehind } from '../jobs/pacing.js';
import { isAhead, NO_JOB } from '../model/hold.js';
import { isFinal, type Job, runsBefore } from '../model/job.js';
import { countOf, type Needs } from '../model/needs.js';
import { expectedEnd } from '../model/timers.js';
import { Budget } from '../sharing/budget.js';
import { cardCount } from '../sharing/card-choice.js';
import { capacityFault } from '../sharing/card-holders.js';
import { keeperOf } from '../sharing/kept-ops.js';
import { needsOn, queueLimit } from '../sharing/policy.js';
import { hasOwners } from '../sharing/servers.js';
import { countedNeeds, lenderOf, ownShares } from '../sharing/units.js';
import type { Core } from '../state.js';
import { ancestorsOf, lendersAmong, scarceForStep, stepShortage } from '../steps/lending.js';
import { cardWait, gpusView, shownUnits, UNANSWERED } from './card-views.js';
import { missingReportText } from './missing-reports.js';
import { pausesOn } from './named-pauses.js';
import { drainOrPauseBlocker, evictionDemand, findPlacement, type Placement, stoppingDependency } from './placement.js';
import { evictionView, firstStartsText, idleHolders, loadsView, residentHolders } from './resident-views.js';
import { routeOf } from './settlement.js';

const SHOWN_JOBS = 10;
const NAMED_JOBS = 3;
const PAUSED: WaitingView = { reason: 'paused', message: 'the host to take work again: it is paused' };

export function waitingView(core: Core, job: Job): WaitingView | undefined {
  const view = causeView(core, job);
  return view && { ...view, message: view.message + missingReportText(core, job, view) };
}

function causeView(core: Core, job: Job): WaitingView | undefined {
  if (job.state === 'executing') return busyView(core, job);
  if (isFinal(job.state)) return undefined;
  if (job.blockers > 0) {
    const jobs = job.definition.after.filter((id) => core.jobs.has(id));
    return { reason: 'dependency', message: named(jobs), jobs: jobs.slice(0, SHOWN_JOBS) };
  }
  const stopping = stoppingDependency(core, job);
  if (stopping === job.id)
    return { reason: 'dependency', message: 'its last attempt, which is still stopping', jobs: [stopping] };
  if (stopping !== undefined)
    return { reason: 'dependency', message: `job ${stopping}, which is still stopping`, jobs: [stopping] };
  const probe = job.timer === null ? core.outages.probeBefore(job) : undefined;
  if (probe !== undefined)
    return { reason: 'dependency', message: `a service that job ${probe.id} has found down`, jobs: [probe.id] };
  const until = expectedEnd(core.now, job.dueAt ?? job.createdAt, job.timer);
  if (job.state === 'scheduled') return { reason: 'time', message: 'its start time', until };
  if (job.state === 'retryable') return { reason: 'retry', message: 'its next attempt', until };
  if (job.secrets === 'missing') return { reason: 'secrets', message: 'its secrets, which a restart has lost' };
  if (core.degraded !== null) return { reason: 'broker', message: `the broker to recover: ${core.degraded.message}` };
  return blockerView(core, job);
}

/**
 * Returns the waiting reason of a coordinator that has work of its own to do while an exclusive job holds the host.
 * Returns undefined in all other cases, and ignores exclusive jobs that are the coordinator's own parts.
 */
function busyView(core: Core, job: Job): WaitingView | undefined {
  if (![...core.coordinators].some((each) => each.job === job && each.isBusy)) return undefined;
  const jobs = [...core.holds.values()]
    .filter(({ run }) => run.terms.needs?.exclusive === true)
    .map(({ jobId }) => jobId)
    .filter((id) => wholeOfQueue(core.jobs.get(id)?.definition.queue ?? '') !== job.id);
  return jobs.length === 0 ? undefined : { reason: 'host', message: `the host, held by ${named(jobs)}`, jobs };
}

function blockerView(core: Core, job: Job): WaitingView {
  const { task, queue } = job.definition;
  const budget = budgetBefore(core, job);
  const op = hasOwners(core, task) ? opOf(core, job) : null;
  const placement = findPlacement(core, job, { ...routeOf(core, job), op }, budget);
  const { blocker, peer, needs } = placement;
  const executor = peer?.name ?? peer?.runtimeId;
  const ancestors = ancestorsOf(core, job);
  const shortage = ancestors.length > 0 ? stepShortage(core, ancestors, needs) : budget.lack(needs, job);
  const demand = blocker === null ? evictionDemand(core, job, needs, budget) : null;
  if (demand !== null) return evictionView(core, demand);
  const pauses = pausesBehind(core, job, placement).map(labelOf);
  if (pauses.length > 0)
    return { reason: 'paused', message: `${pauses.join(' and ')}, which ${pauses.length > 1 ? 'are' : 'is'} paused` };
  // If both the slot and a resource are taken, report the resource, which is more informative.
  switch (blocker === 'slot' ? (shortage ?? blocker) : blocker) {
    case 'executor': {
      // Report a pause first, because some executors withdraw their tasks during one.
      if (ancestors.length === 0 && drainOrPauseBlocker(core, job, null, ancestors) === 'paused') return PAUSED;
      const keeper = op === null ? undefined : keeperOf(core, task, op);
      if (keeper !== undefined) return { reason: 'executor', message: `executor ${keeper}, which serves the op ${op}` };
      return { reason: 'executor', message: `an executor that serves ${task}${firstStartsText(core)}` };
    }
    case 'parent':
      return {
        reason: 'dependency',
        message: "its parent's executor to reconnect",
        jobs: ancestors.map((run) => run.job.id),
      };
    case 'paused':
      return PAUSED;
    case 'stopping':
      return { reason: 'stopping', message: `the next start of executor ${executor}, which is stopping` };
    case 'capacity': {
      const fault = capacityFault(core, needs?.uses ?? {});
      return {
        reason: 'resource',
        message: fault === undefined ? UNANSWERED : `a change of the configuration: ${fault}`,
      };
    }
    case 'card':
      return { reason: 'resource', message: `a larger card than executor ${executor} holds` };
    case 'loan':
      return { reason: 'resource', message: 'resources that its parent does not hold' };
    case 'queue':
      return { reason: 'queue', message: `a place in queue ${queue}, which runs ${queueLimit(core, queue)} at once` };
    case 'host':
      return {
        reason: 'host',
        ...competitors(core, job, needs, 'the host', (other) => needs?.exclusive === true || other?.exclusive === true),
      };
    case 'resource': {
      const borrows = lendersAmong(ancestors, needs).length > 0;
      const resources = borrows ? scarceForStep(core, ancestors, needs as Needs) : budget.scarce(needs as Needs, job);
      if (borrows)
        return {
          reason: 'resource',
          message: `resource ${resources.join(' and ')}, held by another step of its job`,
          resources,
        };
      const isCompetitor = (other: Needs | null): boolean =>
        resources.some((name) => core.policy.drawsOn(other?.uses, name));
      const found = competitors(core, job, needs, `resource ${resources.join(' and ')}`, isCompetitor);
      const isForCards = resources.some((name) => core.policy.isCards(name));
      return { reason: 'resource', ...(isForCards ? cardWait(core, job, needs as Needs, found) : found), resources };
    }
    case 'kept': {
      const { keeper, name } = budget.keeperBefore(needs, job) as { keeper: Job; name: string };
      const message = `resource ${name}, behind job ${keeper.id}, which gets the first unit that has room for it`;
      return { reason: 'resource', message, jobs: [keeper.id], resources: [name] };
    }
    case 'slot':
    case null:
      if (core.residents.get(peer?.name ?? '')?.load?.state === 'loading')
        return { reason: 'slot', message: `executor ${executor}, which is loading` };
      if (peer?.isPlaceholder === true) return { reason: 'slot', message: `executor ${executor} to start` };
      if (blocker === null && isBehind(core, peer))
        return { reason: 'slot', message: `executor ${executor} to read its earlier jobs` };
      return { reason: 'slot', message: `a free slot of executor ${executor}` };
  }
}

/** The named pauses that are the reason why the job has no place. */
function pausesBehind(core: Core, job: Job, { blocker, peer }: Placement): readonly PauseTarget[] {
  return blocker === 'executor' || blocker === 'paused' ? pausesOn(core, job, peer) : [];
}

/** The capacity that running work and earlier jobs leave for this job. Clients that wait for a hold are not counted. */
function budgetBefore(core: Core, job: Job): Budget {
  const budget = new Budget(core);
  for (const claim of core.claims) if (runsBefore(claim.job, job)) budget.claim(claim);
  return budget;
}

function competitors(
  core: Core,
  job: Job,
  needs: Needs | null,
  what: string,
  isCompetitor: (needs: Needs | null) => boolean,
): { message: string; jobs: string[] } {
  const requests = [...core.holdWaiters.values()]
    .filter((waiter) => !isAhead(job, waiter) && isCompetitor(waiter.needs))
    .map(({ name }) => `an earlier request of the ${name}`);
  if (requests.length > 0 && budgetBefore(core, job).lack(needs) === null) {
    return { message: `${what}, behind ${requests.join(' and ')}`, jobs: [] };
  }
  const holders = new Set<string>();
  for (const other of core.executions.values())
    if (isCompetitor(countedNeeds(core, other.terms)) && (other.isBusy || !core.coordinators.has(other)))
      holders.add(other.job.id);
  const clients = idleHolders(core, isCompetitor);
  for (const { run, jobId, task } of core.holds.values()) {
    if (!isCompetitor(countedNeeds(core, run.terms))) continue;
    if (jobId === NO_JOB) clients.push(`the ${task}`);
    else holders.add(jobId);
  }
  const ahead = core.claims
    .filter((claim) => runsBefore(claim.job, job) && isCompetitor(claim.needs))
    .map((claim) => claim.job.id);
  let message = what;
  const names = holders.size > 0 ? [...clients, named([...holders])] : clients;
  if (names.length > 0) message += `, held by ${names.join(' and ')}`;
  const waiters = ahead.length > 0 ? [named(ahead), ...requests] : requests;
  if (waiters.length > 0) message += `, behind ${waiters.join(' and ')}`;
  return { message, jobs: [...holders, ...ahead].slice(0, SHOWN_JOBS) };
}

function named(ids: readonly string[]): string {
  const more = ids.length > NAMED_JOBS ? ` and ${ids.length - NAMED_JOBS} more` : '';
  return `${ids.length === 1 ? 'job' : 'jobs'} ${ids.slice(0, NAMED_JOBS).join(', ')}${more}`;
}

/** The jobs of one lane, which all have the same needs. */
type Waiters = { readonly jobs: readonly Job[]; readonly needs: Needs };

export function resourcesView(core: Core): ResourcesView {
  const budget = new Budget(core);
  const lanes: Waiters[] = [];
  for (const lane of [...core.lanes.tasks.values()].flatMap((each) => [...each])) {
    const head = core.lanes.peek(lane);
    if (head === undefined) continue;
    const placement = findPlacement(core, head, lane.route, budget);
    // A job that a named pause holds back claims no resource, so it is not in line for one.
    if (pausesBehind(core, head, placement).length > 0) continue;
    const needs = placement.needs ?? needsOn(core, head, null);
    if (needs !== null) lanes.push({ jobs: lane.jobs.items, needs });
  }
  const resources = Object.entries(core.policy.resources).map(([name, capacity]) => {
    const isCards = core.policy.isCards(name);
    const demand = demandView(core, lanes, ({ uses }) => (isCards ? cardCount(uses) : countOf(uses, name)), name);
    const { holders } = demand;
    const used = isCards
      ? new Set(holders.flatMap(({ units = [] }) => units)).size
      : holders.reduce((sum, { count }) => sum + count, 0);
    const shares = core.policy.units.get(name);
    return { name, capacity, units: shares && shownUnits(core, name, shares), used, ...demand };
  });
  const host = demandView(core, lanes, ({ exclusive }) => Number(exclusive));
  return { resources, host, ...loadsView(core), gpus: gpusView(core) };
}

function demandView(core: Core, lanes: readonly Waiters[], amountOf: (needs: Needs) => number, name = ''): DemandView {
  const holders = [...core.holds.values()].flatMap(({ run, jobId: job_id, task, isLeftover: stopping }) => {
    const { terms, pid, runtimeId, startedAt: since } = run;
    const isLent = name !== '' && lenderOf(core, terms) !== undefined;
    const held = shownUnits(core, name, ownShares(core, terms, name));
    const ownAmount = (needs: Needs): number =>
      core.policy.isCards(name) ? held.length : amountOf(needs) - countOf(needs.shared?.uses ?? {}, name);
    const count = terms.needs === null || isLent ? 0 : ownAmount(terms.needs);
    const units = held.length === 0 ? undefined : held;
    return count === 0 ? [] : { job_id, task, executor: terms.name ?? runtimeId, pid, count, units, since, stopping };
  });
  let waiting = 0;
  const first: { job: Job; count: number }[] = [];
  for (const { jobs, needs } of lanes) {
    const count = amountOf(needs);
    for (const job of count === 0 ? [] : jobs) {
      if (job.state !== 'available') continue;
      waiting++;
      const at = first.findLastIndex((other) => runsBefore(other.job, job)) + 1;
      if (at < SHOWN_JOBS) first.splice(at, 0, { job, count });
      if (first.length > SHOWN_JOBS) first.pop();
    }
  }
  const waiters = first.map(({ job: { id, definition, priority }, count }) => ({
    job_id: id,
    task: definition.task,
    count,
    priority,
  }));
  return { holders: [...residentHolders(core, name), ...holders], waiting, waiters };
}
