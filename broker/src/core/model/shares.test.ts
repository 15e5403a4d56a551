import { expect, it } from 'vitest';
import { chooseShares, fits, possibleUnits, totalShares } from './shares.js';

it('chooses as few units as a search of all sets needs, and finds free shares on so few whenever there are any', () => {
  let seed = 1;
  const below = (n) => {
    seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((seed / 2 ** 32) * n);
  };
  for (let round = 0; round < 3_000; round++) {
    const units = [...'abcde'].slice(0, 1 + below(5));
    const all = new Map(units.map((unit) => [unit, 1 + below(4)]));
    const free = new Map(units.map((unit) => [unit, all.get(unit) - below(all.get(unit) + 2)]));
    const sum = (set, shares) => set.reduce((total, unit) => total + Math.max(0, shares.get(unit)), 0);
    const count = 1 + below(sum(units, all));
    const sets = Array.from({ length: 2 ** units.length }, (_, bits) => units.filter((_, at) => bits & (1 << at)));
    const fewest = Math.min(...sets.filter((set) => sum(set, all) >= count).map((set) => set.length));
    const chosen = chooseShares(all, free, count);
    expect([totalShares(chosen), chosen.size, fits(chosen, all), fits(chosen, free)], `round ${round}`).toEqual([
      count,
      fewest,
      true,
      sets.some((set) => set.length === fewest && sum(set, free) >= count),
    ]);
    const possible = sets.filter((set) => set.length === fewest && sum(set, all) >= count).flat();
    expect(new Set(possibleUnits(all, count)), `round ${round}`).toEqual(new Set(possible));
  }
});
