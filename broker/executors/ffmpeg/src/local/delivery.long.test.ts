/** The final name of an encode, while each call of its disk fails in turn. */
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { FaultyDisk, requires, Scope } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { giveNames } from './delivery.js';

test.runIf(requires('faulty-disk'))('a disk error is never taken for a name that is in use', async () => {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const disk = await FaultyDisk.mount(scope);
  const [beside, to, instead] = ['.hidden', 'a', 'a-other'].map((name) => `${disk.dir}/${name}`);
  const injections = await disk.failEach({ call: 'any' }, async () => {
    writeFileSync(`${disk.backing}/.hidden`, 'whole');
    const id = `0:${statSync(`${disk.backing}/.hidden`, { bigint: true }).ino}`;
    await giveNames([{ beside, to, instead, replaces: false, id, bytes: 5 }]).then(
      (outputs) => expect([outputs, readdirSync(disk.backing)]).toEqual([[{ path: to, bytes: 5 }], ['a']]),
      (error) => expect(error.code).toBe('EIO'),
    );
    for (const name of readdirSync(disk.backing)) {
      expect(readFileSync(`${disk.backing}/${name}`, 'utf8')).toBe('whole');
      rmSync(`${disk.backing}/${name}`);
    }
  });
  expect(injections).toBeGreaterThan(1);
});
