import { expect, test } from 'vitest';
import { RecentRunners } from './recent-runners.js';

test('a runner that has withdrawn a task counts as busy until a minute after its last job', () => {
  let now = 0;
  const runners = new RecentRunners(() => now);
  const reasonFor = (reason, avoided) => runners.outlook({ reason, freeSlots: 0 }, avoided).reason;
  const job = {};
  runners.place(job, 'good');
  now = 3_600_000;
  expect(reasonFor('avoided', ['broken'])).toBe('busy');
  runners.place(job, undefined);
  now += 60_000;
  expect(reasonFor('avoided', ['broken'])).toBe('busy');
  expect(reasonFor('avoided', ['broken', 'good'])).toBe('avoided');
  expect(reasonFor('unavailable', ['broken'])).toBe('unavailable');
  now += 1;
  expect(reasonFor('avoided', ['broken'])).toBe('avoided');
});
