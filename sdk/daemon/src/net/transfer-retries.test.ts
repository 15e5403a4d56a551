import { expect, it } from 'vitest';
import { TransferRetries } from './transfer-retries.js';

const failure = { kind: 'transient', tryMs: 0 } as const;

it('waits longer each time, and ends after the sixth try', () => {
  const retries = new TransferRetries();
  const pauses = Array.from({ length: 6 }, () => retries.pauseAfter(failure));
  expect(pauses).toEqual([500, 1_000, 2_000, 4_000, 8_000, undefined]);
});

it('jitter at most halves a backoff, and a pause that the store has requested replaces it', () => {
  expect(new TransferRetries().pauseAfter(failure, 0)).toBe(250);
  expect(new TransferRetries().pauseAfter({ ...failure, retryAfterMs: 4_000 }, 0)).toBe(4_000);
  expect(new TransferRetries().pauseAfter({ ...failure, retryAfterMs: 0 })).toBe(0);
});
