/** When the cache next checks the disk while a program writes. */
import { mkdirSync } from 'node:fs';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test, vi } from 'vitest';
import { SourceCache } from './source-cache.js';
import { openCacheKit } from './source-cache.test-kit.js';

const scope = new Scope();
afterEach(async () => {
  vi.useRealTimers();
  await scope.close();
});

// The reserve decides what `evictForSpace` sees, whatever the real disk has free.
test.each([
  ['soon if a write has crossed the mark between two reads', -(2 ** 50), -1, 11],
  ['soon if space was freed between two reads', 2 ** 50, 1, 11],
  ['seldom if nothing more can be evicted', 2 ** 50, -1, 1],
])('the cache checks the disk %s', async (_, reserveBytes, slackBytes, checks) => {
  const { folder, options } = (await openCacheKit(scope, await scope.tempDir('state'))).cache;
  mkdirSync(folder.path, { recursive: true });
  folder.evictForSpace(2 ** 50); // An earlier shortage must not count.
  const evictForSpace = vi.spyOn(folder, 'evictForSpace');
  vi.spyOn(folder, 'slackBytes').mockReturnValue(slackBytes);
  vi.useFakeTimers();
  await new SourceCache(folder, { ...options, reserveBytes }).evictDuring(() => vi.advanceTimersByTimeAsync(100));
  expect(evictForSpace).toHaveBeenCalledTimes(checks);
});
