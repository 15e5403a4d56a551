import { expect, it } from 'vitest';
import { RandomSupervision } from '../../tests/random-supervision.js';

const SEEDS = Array.from({ length: 8 }, (_, at) => at + 1);

it.each(SEEDS)('reloads, restarts and a stop keep the promises of the supervisor (seed %i)', async (seed) => {
  const supervision = new RandomSupervision(seed);
  await supervision.run();
  const { violations, trace } = supervision.checks;
  expect(violations, trace.join('\n')).toEqual([]);
  expect(trace.filter((line) => / spawn /.test(line)).length).toBeGreaterThan(5);
});
