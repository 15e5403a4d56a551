import { expect, it } from 'vitest';
import { afterFailure, afterTaskFailure } from './after-failure.js';

const failure = { type: 'ffmpeg_failed', retryable: false, isCancelled: false };
const full = { ...failure, type: 'disk_full' };

it.each([
  ['a film that ffmpeg cannot read', failure, 0, 'failed'],
  ['a film that changed meanwhile', { ...failure, type: 'input_changed' }, 0, 'look'],
  ['a full disk', full, 0, 'hold'],
  ['a lost executor', { ...failure, type: 'executor_lost', retryable: true }, 1, 'hold'],
  ['a disk that stays full', full, 2, 'rest'],
  ['a disk that is full again after the rest', full, 3, 'hold'],
  [
    'an encode that the system has killed',
    { ...failure, type: 'memory_limit', details: { reason: 'killed' } },
    0,
    'hold',
  ],
  ['a person who cancels it', { ...full, isCancelled: true }, 0, 'failed'],
] as const)('chooses the next action after %s', (_name, how, attempt, next) => {
  expect(afterFailure(how, attempt, false)).toBe(next);
});

it('a watch that must end gives up at the third try', () => {
  expect([0, 1, 2].map((attempt) => afterFailure(full, attempt, true))).toEqual(['hold', 'hold', 'failed']);
});

it.each([
  ['gateway_away', true, false, ['hold', 'hold', 'hold']],
  ['gateway_away', true, true, ['hold', 'hold', 'failed']],
  ['disk_full', true, false, ['hold', 'hold', 'rest']],
  ['refused', true, false, ['hold', 'hold', 'rest']],
  ['refused', true, true, ['failed', 'failed', 'failed']],
  ['executor_lost', true, false, ['failed', 'failed', 'failed']],
  ['gateway_away', false, false, ['failed', 'failed', 'failed']],
])('chooses the next action after a task fails with %s (sent: %s, must end: %s)', (type, isSent, mustEnd, steps) => {
  const how = { type, isSent, retryable: type === 'executor_lost', isCancelled: false };
  expect([0, 1, 2].map((attempt) => afterTaskFailure(how, attempt, mustEnd))).toEqual(steps);
});
