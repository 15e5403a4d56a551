/**
 * Decides which units of a resource, such as GPU `0`, an execution gets. They are stored in its `ExecutionTerms`, so
 * they are as durable as its hold and never change while it runs.
 *
 * A reload of the policy may change the list of units while executions run:
 *
 * - If a unit in use is removed from the list, its execution takes no capacity from the remaining units.
 * - If a resource gets named units for the first time, its running executions have none. They probably use the default
 *   device, so the first free units are kept for them.
 */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { HoldWaiter } from '../model/hold.js';
import type { ExecutionTerms } from '../model/job.js';
import { countOf, type Needs, ownCount, sharedUnits, unitsOf } from '../model/needs.js';
import type { Core } from '../state.js';

/**
 * Picks free units for `needs`, after the caller has checked the capacity. Undefined if no resource has named units.
 */
export function pickUnits(core: Core, needs: Needs): ResourceUnits | undefined {
  const picked = Object.keys(needs.uses).flatMap((name) => {
    const shared = unitsOf(residentUnits(core, needs), name);
    if (!core.policy.units.has(name) && shared.length === 0) return [];
    return [[name, [...shared, ...unitsForJobs(core, name).slice(0, ownCount(needs, name))]] as const];
  });
  return picked.length === 0 ? undefined : Object.fromEntries(picked);
}

function residentUnits(core: Core, needs: Needs | null): ResourceUnits | undefined {
  return core.residents.get(needs?.shared?.executor ?? '')?.load?.units;
}

/**
 * Checks whether a waiting client wants units that a resident executor holds, and returns the names of the affected
 * resources. `needs.shared` names the executor.
 */
export function awaitedOfResident(core: Core, { units }: HoldWaiter, needs: Needs | null): string[] {
  return sharedUnits(units, residentUnits(core, needs));
}

/** The units that an execution holds beyond those of its executor. */
export function ownUnits(core: Core, { units, needs }: ExecutionTerms, name: string): string[] {
  return unitsOf(units, name).filter((unit) => !unitsOf(residentUnits(core, needs), name).includes(unit));
}

/** The free units. Those that a client waits for come last, because the client cannot use others, and a job can. */
function unitsForJobs(core: Core, name: string): string[] {
  const awaited = new Set([...core.holdWaiters.values()].flatMap(({ units }) => unitsOf(units, name)));
  return freeUnits(core, name).sort((a, b) => Number(awaited.has(a)) - Number(awaited.has(b)));
}

export function freeUnits(core: Core, name: string): string[] {
  const free = new Set(core.policy.units.get(name));
  let unnamed = 0;
  const take = (count: number, held: readonly string[]): void => {
    for (const unit of held) free.delete(unit);
    unnamed += count - held.length;
  };
  for (const {
    run: { terms },
  } of core.holds.values()) {
    if (lenderOf(core, terms) === undefined)
      take(terms.needs === null ? 0 : ownCount(terms.needs, name), ownUnits(core, terms, name));
  }
  for (const { load } of core.residents.values())
    if (load !== null) take(countOf(load.uses, name), unitsOf(load.units, name));
  return [...free].slice(unnamed);
}

/**
 * The resources that later jobs must leave for a client that waits for a hold. If the client asks for particular units,
 * only the free ones among them count.
 */
export function awaitedNeeds(core: Core, { needs, units = {} }: HoldWaiter): Needs {
  const uses = { ...needs.uses };
  for (const [name, wanted] of Object.entries(units)) {
    uses[name] = freeUnits(core, name).filter((unit) => wanted.includes(unit)).length;
  }
  return { ...needs, uses };
}

/**
 * The id of the nearest ancestor execution that still holds the resources which a step borrows. An ancestor that has
 * released its resources to wait for other jobs is skipped.
 */
export function lenderOf(core: Core, { lenders }: ExecutionTerms): string | undefined {
  // Having a hold is not enough. An ancestor that has released its resources gets an empty hold while it is stopping.
  return lenders?.find((id) => (core.holds.get(id)?.run.terms.needs ?? null) !== null);
}

/**
 * The part of an execution's needs that counts against the current capacity. Borrowed resources do not count, nor do
 * units that the policy no longer lists.
 */
export function countedNeeds(core: Core, terms: ExecutionTerms): Needs | null {
  const { policy } = core;
  const { needs, units } = terms;
  if (needs !== null && lenderOf(core, terms) !== undefined) return { ...needs, uses: {} };
  if (needs === null || units === undefined) return needs;
  const uses = { ...needs.uses };
  for (const [name, held] of Object.entries(units)) {
    const listed = policy.units.get(name) ?? held;
    uses[name] = countOf(uses, name) - held.filter((unit) => !listed.includes(unit)).length;
  }
  return { ...needs, uses };
}
