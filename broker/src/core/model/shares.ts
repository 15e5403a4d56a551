/**
 * Counts and chooses the shares of named units. The broker computes with a number for each unit. Stored terms and
 * messages have a list of shares instead, which names a unit once for each share, as in `["0", "0", "1"]`.
 */
import { type ResourceUnits, sharesByUnit } from '@reelhost/protocol/internal';

/** The number of shares by unit, in order of preference. Among free shares, an overfull unit has a negative number. */
export type Shares = ReadonlyMap<string, number>;

/** The shares that work would take. If they do not fit now, they are those to wait for. */
export type Choice = { readonly shares: Shares; readonly fits: boolean };

export const NO_SHARES: Shares = new Map();

/** Each round reads the list of each running job, and such a list never changes. */
const counted = new WeakMap<readonly string[], Shares>();

export function countShares(list: readonly string[]): Shares {
  if (list.length === 0) return NO_SHARES;
  const known = counted.get(list);
  if (known !== undefined) return known;
  const shares = sharesByUnit(list);
  counted.set(list, shares);
  return shares;
}

/** Lists the shares, without those of overfull units. */
export function listShares(shares: Shares): string[] {
  return [...shares].flatMap(([unit, count]) => Array<string>(Math.max(0, count)).fill(unit));
}

/** The number of shares, without those of overfull units. */
export function totalShares(shares: Shares): number {
  let total = 0;
  for (const count of shares.values()) total += Math.max(0, count);
  return total;
}

export function sumShares(all: Iterable<Shares>): Shares {
  const sum = new Map<string, number>();
  for (const shares of all) for (const [unit, count] of shares) sum.set(unit, (sum.get(unit) ?? 0) + count);
  return sum;
}

/** Subtracts shares. Those of a unit that `shares` lacks are ignored. */
export function without(shares: Shares, taken: Shares): Shares {
  if (taken.size === 0) return shares;
  const left = new Map<string, number>();
  for (const [unit, count] of shares) left.set(unit, count - (taken.get(unit) ?? 0));
  return left;
}

/** Up to `wanted` of the shares, from the first unit on. */
export function firstShares(shares: Shares, wanted: number): Shares {
  const first = new Map<string, number>();
  let left = wanted;
  for (const [unit, count] of shares) {
    if (left <= 0) break;
    if (count <= 0) continue;
    first.set(unit, Math.min(left, count));
    left -= count;
  }
  return first;
}

export function fits(wanted: Shares, free: Shares): boolean {
  for (const [unit, count] of wanted) if (count > (free.get(unit) ?? 0)) return false;
  return true;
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
export function chooseShares(all: Shares, free: Shares, count: number, held = NO_SHARES): Shares {
  const { sizeOf, sizeOfAll, wanted, bySize, fewest } = spreadOf(all, count, held);
  const freeOf = (unit: string): number => free.get(unit) ?? 0;
  const chosen = [...held.keys()];
  let largest = bySize;
  let unitsLeft = fewest;
  for (const unit of [...all.keys()].sort((a, b) => freeOf(b) - freeOf(a))) {
    if (unitsLeft === 0) break;
    if (held.has(unit)) continue;
    largest = largest.filter((other) => other !== unit);
    if (sizeOfAll([...chosen, unit, ...largest.slice(0, unitsLeft - 1)]) < wanted) continue;
    chosen.push(unit);
    unitsLeft--;
  }
  const available = firstShares(new Map(chosen.map((unit) => [unit, Math.min(freeOf(unit), sizeOf(unit))])), wanted);
  const missing = wanted - totalShares(available);
  if (missing === 0) return available;
  const occupied = without(new Map(chosen.map((unit) => [unit, sizeOf(unit)])), available);
  return sumShares([available, firstShares(occupied, missing)]);
}

/** The units that {@link chooseShares} could choose, if the right shares were free. */
export function possibleUnits(all: Shares, count: number, held = NO_SHARES): string[] {
  const { sizeOf, sizeOfAll, wanted, bySize, fewest } = spreadOf(all, count, held);
  const filled = [...held.keys()].filter((unit) => sizeOf(unit) > 0);
  if (fewest === 0) return wanted === 0 ? [] : filled;
  const lastPart = wanted - sizeOfAll([...filled, ...bySize.slice(0, fewest - 1)]);
  return [...filled, ...bySize.filter((unit) => sizeOf(unit) >= lastPart)];
}

/** How further shares would spread over empty units. `bySize` and `fewest` leave out the units of `held`. */
function spreadOf(all: Shares, count: number, held: Shares) {
  const sizes = without(all, held);
  const sizeOf = (unit: string): number => Math.max(0, sizes.get(unit) ?? 0);
  const sizeOfAll = (units: readonly string[]): number => units.reduce((sum, unit) => sum + sizeOf(unit), 0);
  const wanted = Math.min(count, totalShares(sizes));
  const bySize = [...all.keys()].filter((unit) => !held.has(unit)).sort((a, b) => sizeOf(b) - sizeOf(a));
  let fewest = 0;
  for (let size = sizeOfAll([...held.keys()]); size < wanted; fewest++) size += sizeOf(bySize[fewest] as string);
  return { sizeOf, sizeOfAll, wanted, bySize, fewest };
}
