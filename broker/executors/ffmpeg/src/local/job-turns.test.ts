import { expect, it, vi } from 'vitest';
import { JobTurns } from './job-turns.js';

it('starts an execution after the last one of its job has ended, and others at once', async () => {
  const turns = new JobTurns();
  let cancel = (_error: Error): void => undefined;
  const stalled = new Promise((_, reject) => {
    cancel = reject;
  });
  const again = vi.fn(async () => 'again');
  const [first, second] = [turns.run('a', () => stalled), turns.run('a', again)];
  expect(await turns.run('b', async () => 'other')).toBe('other');
  expect(again).not.toHaveBeenCalled();
  cancel(new Error('cancelled'));
  await expect(first).rejects.toThrow('cancelled');
  expect(await second).toBe('again');
});
