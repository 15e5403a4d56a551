import { expect, test } from 'vitest';
import { quarantineOf } from './quarantine.js';

const RULES = { quarantineAfter: 3, quarantineMs: 10, longestQuarantineMs: 25 };

test.each([
  ['two failures are no quarantine', 'a0 b1', undefined],
  ['nor is one piece of work that fails again and again', 'a0 a1 a2 a3 b4', undefined],
  ['the third piece of work begins it', 'a0 b1 c2', 12],
  ['jobs that were running already do not extend it', 'a0 b1 c2 d3 e11', 12],
  ['a failed trial doubles it', 'a0 b1 c2 a12', 32],
  ['a strike that the input may have caused begins none', 'a0 b1 c2?', undefined],
  ['but it is a failed trial', 'a0 b1 c2 d12?', 32],
  ['it has a longest duration', 'a0 b1 c2 d12 e40', 65],
])('%s', (_what, story, until) => {
  const strikes = story.split(' ').map((one) => ({
    workId: one[0],
    failedAt: Number.parseInt(one.slice(1), 10),
    isExcused: one.endsWith('?'),
    code: '',
    message: '',
  }));
  expect(quarantineOf(strikes, RULES)?.until).toBe(until);
});

test('jobs that one crash of their executor has ended count once', () => {
  const crashed = (startedAt, at) => ({ workId: at, startedAt, failedAt: 10 * at + 5, code: 'executor_lost' });
  expect(quarantineOf([0, 1, 2].map(crashed), RULES)).toBeUndefined();
  expect(quarantineOf([0, 10, 20].map(crashed), RULES)?.failures).toBe(3);
});
