import { awakeClock } from '@reelhost/protocol/internal';
import { expect, it, onTestFinished, vi } from 'vitest';
import { awaitStep } from './step-watch.js';

vi.mock('@reelhost/session-ops/session/disk-usage', () => ({ WATCH_MS: 1, checkRunning: async () => 1 }));

/** A step that waits for each of these reasons for 20 s, and then succeeds. */
function waitFor(...reasons: string[]) {
  let now = 0;
  const clock = vi.spyOn(awakeClock, 'now').mockImplementation(() => now);
  onTestFinished(() => clock.mockRestore());
  let succeed: () => void;
  const outcome = new Promise((resolve) => {
    succeed = () => resolve({ state: 'completed' });
  });
  const inspect = async () => {
    now += 20_000;
    if (reasons.length === 0) succeed();
    return { data: { waiting: { reason: reasons.shift() } } };
  };
  const step = { outcome, progress: () => [], cancel: vi.fn(async () => undefined) };
  const job = { signal: new AbortController().signal, timeoutMs: 3_600_000, progress: vi.fn() };
  const block = { update: async () => false, end: vi.fn() };
  return { step, end: awaitStep({ isConnected: true, inspect }, step, job, '', {}, block) };
}

it('hands a job back to its sender if the new process of its executor loads for long', async () => {
  const { step, end } = waitFor('stopping', 'executor', 'executor');
  await expect(end).rejects.toMatchObject({ code: 'handed_back' });
  expect(step.cancel).toHaveBeenCalledOnce();
});

it('does not hand a job back while its executor drains for long and then loads briefly', async () => {
  const { step, end } = waitFor('stopping', 'stopping', 'executor', 'slot');
  expect(await end).toEqual({ state: 'completed' });
  expect(step.cancel).not.toHaveBeenCalled();
});
