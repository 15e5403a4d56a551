import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { UnservedTasks } from './unserved-tasks.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const served = [{ tasks: { 'known.v1': {} } }];

it.each([
  ['a job that waits for a task that nobody serves', 'unknown.v1', false, [{ task: 'unknown.v1' }]],
  ['a job that has ended', 'unknown.v1', true, []],
  ['a long job of a task that somebody serves', 'known.v1', false, []],
])('reports an unserved task at most once: %s', async (_name, task, isSettled, expected) => {
  const reported: unknown[] = [];
  const tasks = new UnservedTasks(
    (_event, fields) => reported.push(fields),
    async () => served,
  );
  for (let n = 0; n < 3; n += 1) tasks.enqueued(task, () => isSettled);
  await vi.runAllTimersAsync();
  tasks.enqueued(task, () => isSettled);
  await vi.runAllTimersAsync();
  expect(reported).toEqual(expected);
});
