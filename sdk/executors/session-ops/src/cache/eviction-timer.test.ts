/** When the cache next checks the disk while a program writes. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test, vi } from 'vitest';
import { openCacheKit } from './source-cache.test-kit.js';

const scope = new Scope();
afterEach(async () => {
  vi.useRealTimers();
  await scope.close();
});

test.each([
  ['soon if it has an entry to evict', true, 11],
  ['seldom if it is empty', false, 1],
])('after a write crosses the mark between two reads of the free space, it checks %s', async (_, hasEntry, checks) => {
  const { cache, folder } = await openCacheKit(scope, await scope.tempDir('state'));
  mkdirSync(folder.path, { recursive: true });
  if (hasEntry) writeFileSync(join(folder.path, 'a'.repeat(64)), Buffer.alloc(65_536, 1));
  const giveWay = vi.spyOn(cache.folder, 'giveWay').mockReturnValue(0);
  vi.spyOn(cache.folder, 'slackBytes').mockReturnValue(-1);
  vi.useFakeTimers();
  await cache.givingWayTo(() => vi.advanceTimersByTimeAsync(100));
  expect(giveWay).toHaveBeenCalledTimes(checks);
});
