/**
 * Counts and chooses the shares of named units. A unit has one share for each time that the policy lists it. A list of
 * shares names a unit once for each share, as in `["0", "0", "1"]`.
 */
import type { ResourceUnits } from '@reelhost/protocol/internal';

/** The number of shares by unit, in order of preference. Among free shares, an overfull unit has a negative number. */
export type Shares = ReadonlyMap<string, number>;

export function countShares(list: readonly string[]): Shares {
  const shares = new Map<string, number>();
  for (const unit of list) shares.set(unit, (shares.get(unit) ?? 0) + 1);
  return shares;
}

/** Lists the shares, without those of overfull units. */
export function listShares(shares: Shares): string[] {
  return [...shares].flatMap(([unit, count]) => Array<string>(Math.max(0, count)).fill(unit));
}

/** Subtracts a list of shares. Those of a unit that `shares` lacks are ignored. */
export function without(shares: Shares, taken: readonly string[]): Shares {
  const counts = countShares(taken);
  return new Map([...shares].map(([unit, count]) => [unit, count - (counts.get(unit) ?? 0)]));
}

export function fits(wanted: readonly string[], free: Shares): boolean {
  return [...countShares(wanted)].every(([unit, count]) => count <= (free.get(unit) ?? 0));
}

/** Names each unit once, as programs and users see it. */
export function distinctUnits(units: ResourceUnits): ResourceUnits {
  return Object.fromEntries(Object.entries(units).map(([name, list]) => [name, [...new Set(list)]]));
}

/**
 * Chooses `count` shares on the fewest units that could hold them, and prefers the units with the most free shares.
 * If the result does not {@link fits fit}, it names the shares to wait for.
 *
 * Waiting work chooses anew in each round, and yet cannot starve. The units of its choice get no new holder, so the
 * choice changes only for a unit that is closer to being free.
 *
 * @param held the shares that the work has already. Their units are filled first.
 */
export function chooseShares(all: Shares, free: Shares, count: number, held: readonly string[] = []): string[] {
  const sizes = without(all, held);
  const sizeOf = (unit: string): number => Math.max(0, sizes.get(unit) ?? 0);
  const sizeOfAll = (units: readonly string[]): number => units.reduce((sum, unit) => sum + sizeOf(unit), 0);
  const freeOf = (unit: string): number => free.get(unit) ?? 0;
  const wanted = Math.min(count, sizeOfAll([...all.keys()]));
  const chosen = [...new Set(held)];
  const others = [...all.keys()].filter((unit) => !held.includes(unit));
  let largest = others.toSorted((a, b) => sizeOf(b) - sizeOf(a));
  let unitsLeft = 0;
  while (sizeOfAll([...chosen, ...largest.slice(0, unitsLeft)]) < wanted) unitsLeft++;
  for (const unit of others.sort((a, b) => freeOf(b) - freeOf(a))) {
    if (unitsLeft === 0) break;
    largest = largest.filter((other) => other !== unit);
    if (sizeOfAll([...chosen, unit, ...largest.slice(0, unitsLeft - 1)]) < wanted) continue;
    chosen.push(unit);
    unitsLeft--;
  }
  const available = listShares(new Map(chosen.map((unit) => [unit, Math.min(freeOf(unit), sizeOf(unit))])));
  const occupied = listShares(without(new Map(chosen.map((unit) => [unit, sizeOf(unit)])), available));
  return [...available, ...occupied].slice(0, wanted);
}
