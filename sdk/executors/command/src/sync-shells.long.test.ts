import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterAll, expect, test } from 'vitest';
import { SyncShells } from './sync-shells.js';

const scope = new Scope();
afterAll(() => scope.close());

test.runIf(process.platform === 'linux')('flushes folders of any name, also at the same time', async () => {
  const dir = await scope.tempDir('sync');
  const odd = join(dir, '-f $(touch x)\n=1\n*');
  mkdirSync(odd);
  const { flush } = new SyncShells();
  expect(await Promise.all([flush(odd), flush(dir)])).toEqual([true, true]);
  expect(await flush(odd)).toBe(true);
  await expect(flush(join(dir, 'gone'))).rejects.toThrow('ENOENT');
});
