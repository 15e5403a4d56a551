import { expect, it } from 'vitest';
import { RandomSupervision } from '../../tests/random-supervision.js';

// Eight in a row meet each lasting fault once.
const FIRST_SEED = 8 * Number(process.env.REELHOST_TEST_SEED ?? 1) - 7;
const SEEDS = Array.from({ length: 8 }, (_, at) => FIRST_SEED + at);

it.each(SEEDS)('reloads, restarts and a stop keep the promises of the supervisor (seed %i)', async (seed) => {
  const supervision = new RandomSupervision(seed);
  await supervision.run();
  const { violations, trace } = supervision.checks;
  expect(violations, trace.join('\n')).toEqual([]);
  expect(trace.filter((line) => / spawn /.test(line)).length).toBeGreaterThan(5);
});
