/**
 * Stops (evicts) idle resident executors whose resources other work needs. `Budget` counts their resources as free when
 * the next work is chosen. The chosen work still starts only when the processes that hold its resources have exited.
 */
import { GPU, type ResourceUnits } from '@reelhost/protocol/internal';
import type { Job } from '../model/job.js';
import { type Needs, sharesOf } from '../model/needs.js';
import type { Resident } from '../model/resident.js';
import type { Core } from '../state.js';
import { Budget } from './budget.js';
import { connectionsOf, isBusy, mayUnload, unload } from './residents.js';
import { freeShares, holderOf, processesOf } from './units.js';

/** The resources that waiting work requests. If `units` is set, the work needs just those shares. */
export type Demand = { readonly needs: Needs; readonly units?: ResourceUnits | undefined; readonly job?: Job };

/** The resident executors in `among` that hold resources which the waiting work lacks. */
export function blockingResidents(
  core: Core,
  { needs, units, job }: Demand,
  among: readonly Resident[] = [...core.residents.values()],
): Resident[] {
  if (among.length === 0) return [];
  const budget = new Budget(core);
  const processes = processesOf(among);
  for (const holder of processes) budget.hold(holder);
  // A client's cards are not judged by their memory, which is why the budget must know them.
  const cards = job === undefined &&
    core.policy.findsCards &&
    units?.[GPU] !== undefined && { units: { [GPU]: units[GPU] } };
  const scarce = budget.scarce({ ...needs, ...cards }, job);
  const lacking = Object.keys(units ?? {}).map((resource) => {
    const free = freeShares(core, resource, [...[...core.holds.values()].map(holderOf), ...processes]);
    const wanted = sharesOf(units, resource);
    const lacks = (unit: string): boolean => (wanted.get(unit) ?? 0) > Math.max(0, free.get(unit) ?? 0);
    return { resource, lacks };
  });
  return among.filter((resident) => {
    const { name, load } = resident;
    if (load === null || name === needs.shared?.executor) return false;
    // A whole-host job needs every idle resident executor to exit. A busy executor must exit only if it holds needed
    // resources. Its jobs may just be waiting for their steps, and a whole-host step may run beside such jobs.
    if (needs.exclusive && !isBusy(core, resident)) return true;
    if (scarce.some((each) => core.policy.drawsOn(load.uses, each))) return true;
    return lacking.some(({ resource, lacks }) => [...sharesOf(load.units, resource).keys()].some(lacks));
  });
}

/**
 * Stops as few idle resident executors as `demand` requires. It prefers one whose exit alone frees enough, and among
 * those the one that has been idle longest. If stopping all idle executors would not free enough, none is stopped. The
 * later exit of a busy one may then be sufficient.
 */
export function evictFor(core: Core, demand: Demand): void {
  const staying = [...core.residents.values()].filter(({ isActive }) => isActive);
  const freesEnough = (victims: readonly Resident[]): boolean => {
    const rest = staying.filter((resident) => !victims.includes(resident));
    return blockingResidents(core, demand, rest).length === 0;
  };
  const idle = blockingResidents(core, demand, staying)
    .filter((resident) => mayUnload(core, resident))
    .sort((a, b) => lastWorkOf(core, a) - lastWorkOf(core, b));
  if (!freesEnough(idle)) return;
  const alone = idle.find((resident) => freesEnough([resident]));
  let victims = alone === undefined ? idle : [alone];
  // Spare each executor whose exit is not needed, beginning with the most recently used.
  for (const spared of victims.toReversed()) {
    const others = victims.filter((resident) => resident !== spared);
    if (freesEnough(others)) victims = others;
  }
  for (const resident of victims) unload(core, resident);
}

/** When the executor last registered tasks or ended a job, in monotonic ms. Zero if it is not connected. */
function lastWorkOf(core: Core, resident: Resident): number {
  return Math.max(0, ...connectionsOf(core, resident).map(({ workedAt }) => workedAt));
}
