import { RawJson } from '@reelhost/protocol';
import { expect, it, onTestFinished, vi } from 'vitest';
import { NO_LIMITS_YET, Run } from './run.js';

const DAY_MS = 86_400_000;

it('gives a handler all of a timeout that is too long for one timer', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const order = { job_id: 'j', execution_id: 'e', task: 't', args: RawJson.trusted('{}'), timeout_ms: 60 * DAY_MS };
  const ended = vi.fn();
  const run = new Run(order, 1_000, { limits: () => NO_LIMITS_YET, ended });
  void run.start({ handler: (_, { signal }) => new Promise((_, reject) => signal.addEventListener('abort', reject)) });
  await vi.advanceTimersByTimeAsync(60 * DAY_MS - 1);
  expect(ended).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(1);
  expect(ended.mock.calls).toMatchObject([[{ type: 'failed', error: expect.stringContaining('"type":"timeout"') }]]);
});
