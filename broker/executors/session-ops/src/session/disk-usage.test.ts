import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { diskSpace } from '@reelhost/daemon/platform/disk-space';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { checkRunning } from './disk-usage.js';

const scope = new Scope();
afterEach(() => scope.close());
const GIB = 2 ** 30;
/** A negative reserve stands in for a large disk. */
const FAR = { totalBytes: 32 * GIB, fileBytes: 32 * GIB, entries: 1e6, hostReserveBytes: -32 * GIB };

test('a session is checked less often only while every bound is far', async () => {
  const root = await scope.tempDir('session');
  writeFileSync(join(root, 'empty'), '');
  const next = (bounds) => checkRunning(root, { ...FAR, ...bounds }, new Map());
  expect(await next({})).toBe(2_000);
  expect(await next({ fileBytes: 4 * GIB })).toBe(1_024);
  const hostReserveBytes = (await diskSpace(root)).freeBytes - GIB;
  for (const near of [{ totalBytes: GIB }, { entries: 1_000 }, { hostReserveBytes }])
    expect(await next(near)).toBe(500);
  expect(await next({ entries: 0 })).toMatchObject({ code: 'disk_full' });
});
