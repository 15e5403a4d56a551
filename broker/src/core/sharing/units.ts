/**
 * Decides which units of a resource, such as GPU `0`, an execution gets. They are stored in its `ExecutionTerms`, so
 * they are as durable as its hold and never change while it runs. The terms name a unit once for each share.
 *
 * A reload of the policy may change the list of units while executions run:
 *
 * - If a unit in use is removed or loses shares, its executions take no capacity from the other units.
 * - If a resource gets named units for the first time, its running executions have none. They probably use the default
 *   device, so the first free units are kept for them.
 */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import { type Hold, type HoldWaiter, NO_JOB } from '../model/hold.js';
import type { ExecutionTerms } from '../model/job.js';
import { countOf, type Needs, ownCount, sharedUnits, sharesOf, unitsOf, type Wanted } from '../model/needs.js';
import { processNeeds, type Resident } from '../model/resident.js';
import { firstShares, fits, NO_SHARES, type Shares, sumShares, totalShares, without } from '../model/shares.js';
import type { Core } from '../state.js';

/** An execution, a client or a resident executor's process that holds resources. */
export type Holder = Pick<ExecutionTerms, 'needs' | 'units' | 'lenders'> & { readonly isClient?: boolean };

export function holderOf({ run, jobId }: Hold): Holder {
  return jobId === NO_JOB ? { ...run.terms, isClient: true } : run.terms;
}

/** The processes of those resident executors that have one. */
export function processesOf(residents: Iterable<Resident>): Holder[] {
  return [...residents].flatMap(({ name, load }) => (load === null ? [] : { needs: processNeeds(name, load.uses) }));
}

function allHolders(core: Core): Holder[] {
  return [...[...core.holds.values()].map(holderOf), ...processesOf(core.residents.values())];
}

export function residentUnits(core: Core, needs: Needs | null): ResourceUnits | undefined {
  return needs?.shared && core.residents.get(needs.shared.executor)?.load?.units;
}

/**
 * Checks whether a waiting client wants units that a resident executor holds, and returns the names of the affected
 * resources. `needs.shared` names the executor.
 */
export function awaitedOfResident(core: Core, waiter: HoldWaiter, needs: Needs | null): string[] {
  return sharedUnits(waiter.needs.units, residentUnits(core, needs));
}

/** The shares that an execution holds beyond those of its executor. */
export function ownShares(core: Core, { units, needs }: Holder, name: string): Shares {
  return without(sharesOf(units, name), sharesOf(residentUnits(core, needs), name));
}

/** All shares of a resource. The units that a client waits for come last, because it cannot use others, and a job can. */
export function listedShares(core: Core, name: string): Shares {
  const awaited = new Set([...core.holdWaiters.values()].flatMap(({ needs }) => unitsOf(needs.units, name)));
  const listed = core.policy.units.get(name) ?? NO_SHARES;
  if (awaited.size === 0) return listed;
  return new Map([...listed].sort(([a], [b]) => Number(awaited.has(a)) - Number(awaited.has(b))));
}

/** All shares of these units. A unit that the policy does not list has one. */
export function wholeUnits(core: Core, name: string, units: Iterable<string>): Shares {
  return new Map([...units].map((unit) => [unit, core.policy.units.get(name)?.get(unit) ?? 1]));
}

/** The shares that `holders` have, and how many more they count without a unit. */
function heldShares(core: Core, name: string, holders: readonly Holder[]): { held: Shares; unnamed: number } {
  const held: Shares[] = [];
  let unnamed = 0;
  const residents = new Set<string>();
  for (const holder of holders) {
    const { needs, isClient } = holder;
    if (needs === null || lenderOf(core, holder) !== undefined) continue;
    const own = ownShares(core, holder, name);
    held.push(own);
    // A client, and a holder of whole cards, keeps its whole unit, even if a reload has given that more shares.
    const isWhole = isClient || (core.policy.isCards(name) && needs.shared === undefined && ownCount(needs, name) > 0);
    if (isWhole) held.push(firstShares(without(wholeUnits(core, name, own.keys()), own), Number.POSITIVE_INFINITY));
    unnamed += Math.max(0, ownCount(needs, name) - totalShares(own));
    if (needs.shared !== undefined) residents.add(needs.shared.executor);
  }
  for (const executor of residents) {
    const load = core.residents.get(executor)?.load;
    held.push(sharesOf(load?.units, name));
    unnamed += Math.max(0, countOf(load?.uses ?? {}, name) - unitsOf(load?.units, name).length);
  }
  return { held: sumShares(held), unnamed };
}

export function freeShares(core: Core, name: string, holders: readonly Holder[] = allHolders(core)): Shares {
  const { held, unnamed } = heldShares(core, name, holders);
  const free = without(core.policy.units.get(name) ?? NO_SHARES, held);
  return without(free, firstShares(free, unnamed));
}

/** Whether any free share of a resource is as good as any other, so that it is enough to count them. */
export function isCountable(core: Core, name: string): boolean {
  if (core.policy.divided.has(name)) return false;
  const all = core.policy.units.get(name);
  return all === undefined || fits(heldShares(core, name, allHolders(core)).held, all);
}

/**
 * The resources that later jobs must leave for a client that waits for a hold. If the client asks for particular units,
 * only the free ones among them count.
 */
export function awaitedNeeds(core: Core, { needs }: HoldWaiter): Wanted {
  const uses = { ...needs.uses };
  for (const name of Object.keys(needs.units ?? {})) {
    const wanted = sharesOf(needs.units, name);
    uses[name] = totalShares(new Map([...freeShares(core, name)].filter(([unit]) => wanted.has(unit))));
  }
  return { ...needs, uses };
}

/**
 * The id of the nearest ancestor execution that still holds the resources which a step borrows. An ancestor that has
 * released its resources to wait for other jobs is skipped.
 */
export function lenderOf(core: Core, { lenders }: Holder): string | undefined {
  // Having a hold is not enough. An ancestor that has released its resources gets an empty hold while it is stopping.
  return lenders?.find((id) => (core.holds.get(id)?.run.terms.needs ?? null) !== null);
}

/**
 * The part of an execution's needs that counts against the current capacity. Borrowed resources do not count, nor do
 * units that the policy no longer lists.
 */
export function countedNeeds(core: Core, terms: Holder): Needs | null {
  const { policy } = core;
  const { needs, units } = terms;
  if (needs !== null && lenderOf(core, terms) !== undefined) return { ...needs, uses: {} };
  if (needs === null || units === undefined) return needs;
  let counted = needs;
  for (const name of Object.keys(units)) {
    for (const [unit, count] of sharesOf(units, name)) {
      if (policy.units.get(name)?.has(unit) !== false) continue;
      counted = { ...counted, uses: { ...counted.uses, [name]: countOf(counted.uses, name) - count } };
    }
  }
  return counted;
}
