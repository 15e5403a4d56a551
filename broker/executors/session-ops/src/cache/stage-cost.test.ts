/** Counts the walks of a session and the listings of the source cache that `stage` needs. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { dirname, join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { MIN_PINNED_BYTES } from './entry-content.js';
import { openCacheKit } from './source-cache.test-kit.js';

let scope: Scope;
beforeEach(() => {
  scope = new Scope();
});
afterEach(() => scope.close());

function spyOn(module, name) {
  const spy = vi.spyOn(module, name);
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  return spy;
}

test('a stage walks its session only for the quota, and flushes its file and the folders above it', async () => {
  const kit = await openCacheKit(scope);
  const dir = kit.newSession();
  const stage = (path) => kit.op(dir, 'stage', { url: kit.urlOf('/a'), path }, { services: { canPin: () => true } });
  kit.put('/a', Buffer.alloc(MIN_PINNED_BYTES, 1));
  await stage('pinned');
  expect(fs.lstatSync(join(dir, 'pinned')).isSymbolicLink()).toBe(true);
  kit.put('/a', Buffer.from('small'));
  const [opendir, open] = [spyOn(fs.promises, 'opendir'), spyOn(fs.promises, 'open')];
  await stage('x/y/in');
  // The walk reads the session, x and x/y.
  expect(opendir).toHaveBeenCalledTimes(3);
  const flushed = open.mock.calls.filter(([, flags]) => flags === 'r').map(([path]) => path);
  expect(flushed).toEqual([join(dir, 'x/y/in'), join(dir, 'x/y'), join(dir, 'x'), dir, dirname(dir)]);
});

test('a full cache of 500 entries is listed for every sixth new one at most, and stays within its limit', async () => {
  const kit = await openCacheKit(scope);
  fs.mkdirSync(kit.folder.path, { mode: 0o700 });
  for (let at = 0; at < 510; at += 1)
    fs.writeFileSync(join(kit.folder.path, String(at).padStart(64, '0')), Buffer.alloc(2_000));
  kit.limitBytes = 510 * 2_000;
  const readdir = spyOn(fs, 'readdirSync');
  let listings = 0;
  for (let at = 0; at < 18; at += 1) {
    kit.put(`/${at}`, Buffer.alloc(1_000, at));
    readdir.mockClear();
    await kit.stage(`/${at}`);
    listings += readdir.mock.calls.filter(([path]) => path === kit.folder.path).length;
    expect(kit.files().reduce((sum, path) => sum + fs.statSync(path).size, 0)).toBeLessThanOrEqual(kit.limitBytes);
  }
  expect(listings).toBe(3);
  await kit.stage('/0');
  expect(kit.statuses().at(-1)).toBe(304);
});
