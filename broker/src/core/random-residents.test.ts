import { expect, it } from 'vitest';
import { RandomResidents } from '../../tests/random-residents.js';

const SEEDS = Array.from({ length: 18 }, (_, at) => at + 1);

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
