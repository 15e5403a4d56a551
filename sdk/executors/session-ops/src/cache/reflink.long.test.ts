import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, statfsSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { digestOf, openCacheKit } from './source-cache.test-kit.js';

const scope = new Scope();
afterEach(() => scope.close());

async function mountXfs() {
  const [image, folder] = [join(await scope.tempDir('image'), 'xfs'), await scope.tempDir('xfs')];
  writeFileSync(image, '');
  truncateSync(image, 512 * 1024 ** 2);
  execFileSync('mkfs.xfs', ['-q', image]);
  execFileSync('mount', ['-o', 'loop', image, folder]);
  scope.defer('mount', () => void execFileSync('umount', ['-l', folder]));
  return folder;
}

it.runIf(requires('loop-mount', 'program:mkfs.xfs'))(
  'on XFS a hit shares the blocks of its entry, which it can neither alter nor inherit damage from',
  async () => {
    const folder = await mountXfs();
    const freeBytes = () => statfsSync(folder).bfree * statfsSync(folder).bsize;
    const kit = await openCacheKit(scope, folder);
    const body = randomBytes(20_000_001);
    const whole = { sha256: digestOf(body), names: ['in'] };
    kit.put('/a', body);
    await kit.stage('/a');

    const before = freeBytes();
    const hit = await kit.stage('/a');
    expect(hit).toMatchObject(whole);
    expect(before - freeBytes()).toBeLessThan(body.length / 10);

    writeFileSync(hit.path, 'altered', { flag: 'r+' });
    expect(await kit.stage('/a')).toMatchObject(whole);
    expect(kit.statuses()).toEqual([200, 304, 304]);

    const [entry] = kit.files();
    writeFileSync(entry, readFileSync(entry).fill(0, 4096, 8192));
    expect(await kit.stage('/a')).toMatchObject(whole);
    expect(kit.statuses().slice(3)).toEqual([304, 200]);
  },
);
