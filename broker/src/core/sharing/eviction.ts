/**
 * Makes resident executors give way. The budget decides who is next, and counts only work, so an executor between jobs is
 * in nobody's way there. Work whose turn has come still needs room: it starts only when those processes have exited.
 */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import { countOf, type Needs, sharedUnits } from '../model/needs.js';
import { processNeeds, type Resident } from '../model/resident.js';
import type { Core } from '../state.js';
import { Budget } from './budget.js';
import { connectionsOf, isBusy, mayUnload, unload } from './residents.js';

/** `units`: it can use only these. */
export type Demand = { readonly needs: Needs; readonly units?: ResourceUnits | undefined };

/** The resident executors that hold something which this work lacks. Only those of `among` count. */
export function blockingResidents(
  core: Core,
  { needs, units }: Demand,
  among: readonly Resident[] = [...core.residents.values()],
): Resident[] {
  if (among.length === 0) return [];
  const budget = new Budget(core);
  for (const { name, load } of among) if (load !== null) budget.take(processNeeds(name, load.uses));
  const scarce = budget.scarce(needs);
  return among.filter((resident) => {
    const { name, load } = resident;
    if (load === null || name === needs.shared?.executor) return false;
    // A whole-host step runs beside the jobs that wait for steps, and so beside their executors.
    if (needs.exclusive && !isBusy(core, resident)) return true;
    return scarce.some((each) => countOf(load.uses, each) > 0) || sharedUnits(units, load.units).length > 0;
  });
}

/**
 * Unloads no more executors than the work needs: one whose exit alone suffices, and of those the one that has been idle
 * longest. While the work must wait for an executor that cannot leave yet, all others stay, because they may fit beside it.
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
  // Of several, spare each one that can stay, beginning with the one that has worked last.
  for (const spared of victims.toReversed()) {
    const others = victims.filter((resident) => resident !== spared);
    if (freesEnough(others)) victims = others;
  }
  for (const resident of victims) unload(core, resident);
}

/** When it has registered or ended a job last, in monotonic ms. Zero if it is not connected. */
function lastWorkOf(core: Core, resident: Resident): number {
  return Math.max(0, ...connectionsOf(core, resident).map(({ workedAt }) => workedAt));
}
