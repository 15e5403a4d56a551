/** Builds the views of resident executors for `inspect`. This file changes no state. */

import type { DemandView, ResourcesView, WaitingView } from '@reelhost/protocol';
import { LOAD_WITHIN_MS } from '@reelhost/protocol/internal';
import { NO_JOB } from '../model/hold.js';
import { countOf, type Needs, sharesOf } from '../model/needs.js';
import { processNeeds, type Resident } from '../model/resident.js';
import { distinctUnits } from '../model/shares.js';
import { cardsOrigin } from '../sharing/card-holders.js';
import { blockingResidents, type Demand } from '../sharing/eviction.js';
import { isExecutorPaused } from '../sharing/paused-executors.js';
import { isBusy, rulesOf } from '../sharing/residents.js';
import type { Core } from '../state.js';
import { shownUnits } from './card-views.js';
import { sizeFault } from './first-starts.js';

const stateOf = ({ load, isActive }: Resident): string => (load !== null && isActive ? load.state : 'unloading');
const describeResident = (resident: Resident): string => `executor ${resident.name} (${stateOf(resident)})`;

/** The waiting reason of a job that waits only for resident executors to exit. */
export function evictionView(core: Core, demand: Demand): WaitingView {
  const { uses, exclusive, shared } = demand.needs;
  const holders = blockingResidents(core, demand);
  if (holders.length === 0) return { reason: 'slot', message: `executor ${shared?.executor} to exit and load again` };
  const held = `held by ${holders.map(describeResident).join(' and ')}`;
  if (exclusive) return { reason: 'host', message: `the host, ${held}`, jobs: [] };
  const resources = core.policy
    .resourcesOf(uses)
    .filter((name) => holders.some(({ load }) => core.policy.drawsOn(load?.uses, name)));
  return { reason: 'resource', message: `resource ${resources.join(' and ')}, ${held}`, jobs: [], resources };
}

/**
 * Returns the name and state of each idle resident executor whose resources match `isCompetitor`. Busy executors are
 * left out, because the waiting message names their jobs instead.
 */
export function idleHolders(core: Core, isCompetitor: (needs: Needs) => boolean): string[] {
  return [...core.residents.values()]
    .filter(
      (each) => each.load !== null && isCompetitor(processNeeds(each.name, each.load.uses)) && !isBusy(core, each),
    )
    .map(describeResident);
}

/**
 * A suffix for the waiting message of a job without an executor. It names the resident and the paused executors whose
 * tasks are unknown.
 */
export function firstStartsText(core: Core): string {
  const residents = [...core.residents.values()].filter(
    (each) => each.record.registration === null && rulesOf(core, each).start_id !== undefined,
  );
  const others = [...core.standby].flatMap(([name, { placeholder }]) =>
    placeholder.tasks.size === 0 ? { name, isActive: false } : [],
  );
  return [...residents, ...others]
    .map(({ name, isActive }) => {
      if (isExecutorPaused(core, name)) return `; ${name} is paused, and has not registered its tasks yet`;
      const resident = core.residents.get(name);
      const fault = resident === undefined || isActive ? undefined : sizeFault(core, resident);
      if (fault !== undefined) return `; ${name} cannot load, because ${fault}`;
      return `; ${name} ${isActive ? 'is loading' : 'has not loaded yet'}`;
    })
    .join('');
}

export function residentHolders(core: Core, resource: string): DemandView['holders'] {
  return [...core.residents.values()].flatMap((resident) => {
    const { name, load } = resident;
    const units = shownUnits(core, resource, sharesOf(load?.units, resource));
    const count = core.policy.isCards(resource) ? units.length : countOf(load?.uses ?? {}, resource);
    if (load === null || count === 0) return [];
    return {
      job_id: NO_JOB,
      task: `executor ${name}`,
      executor: name,
      pid: [...core.peers.values()].find((peer) => peer.name === name && peer.pid !== null)?.pid ?? null,
      count,
      units: units.length === 0 ? undefined : units,
      since: load.grantedAt,
      stopping: false,
      resident: stateOf(resident),
    };
  });
}

/**
 * Lists each resident executor that holds resources, with the state of its load. The supervisor (`reelhost up`) reads
 * this list to learn which processes to start or stop.
 */
export function loadsView(core: Core): Pick<ResourcesView, 'loads'> {
  const loads = [...core.residents.values()].flatMap(({ name, load, record }) => {
    if (load === null) return [];
    const limit = load.state === 'overdue' && { limit_ms: record.overdueMs ?? LOAD_WITHIN_MS };
    return {
      executor: name,
      start_id: load.startId,
      state: load.state,
      units: distinctUnits(load.units ?? {}),
      cards: cardsOrigin(core, load.units),
      ...limit,
    };
  });
  return loads.length === 0 ? {} : { loads };
}
