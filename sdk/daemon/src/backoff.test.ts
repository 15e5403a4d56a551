import { expect, it } from 'vitest';
import { backoffMs } from './backoff.js';

it('doubles from the first wait to the longest, and stays there when the power overflows', () => {
  const waits = [-1, 0, 1, 2, 3, 5_000].map((count) => backoffMs({ firstMs: 250, maxMs: 1_500 }, count));
  expect(waits).toEqual([250, 250, 500, 1_000, 1_500, 1_500]);
});
