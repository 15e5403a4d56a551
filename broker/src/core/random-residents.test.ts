import { expect, it } from 'vitest';
import { RandomResidents } from '../../tests/random-residents.js';

// In 63 a step overtakes a whole-host job that waits for its script, and must also pass the jobs behind that one.
const SEEDS = [...Array.from({ length: 14 }, (_, at) => at + 1), 63];

it.each(SEEDS)(
  'beside resident executors no unit is held twice, and every job ends (seed %i)',
  (seed) => {
    const host = new RandomResidents(seed);
    host.run(500);
    expect(host.starts).toBeGreaterThan(15);
    expect(host.loads).toBeGreaterThan(3);
  },
  180_000,
);

// One turn is longer than the run, one ends within it, and `b` has the default.
it.each([1, 2, 3, 4, 5, 6])(
  'with turn_ms no unit is held twice, and every job ends (seed %i)',
  (seed) => {
    const host = new RandomResidents(seed, { a: 3_600_000, c: 3_000 });
    host.run(500);
    expect(host.starts).toBeGreaterThan(15);
    expect(host.loads).toBeGreaterThan(3);
  },
  180_000,
);

it.each([1, 2, 3, 4, 5, 6, 7, 8, 9])(
  'with shares no unit is overfull, and every job ends (seed %i)',
  (seed) => {
    const host = new RandomResidents(seed, seed % 4 === 0 ? { a: 3_000 } : {}, [...['0011', '000', '0111'][seed % 3]]);
    host.run(500);
    expect(host.starts).toBeGreaterThan(15);
  },
  180_000,
);
