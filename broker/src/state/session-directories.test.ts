import { existsSync, linkSync, lstatSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { newPinPath, pinLinkText } from '@reelhost/daemon/cache/pins';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { SessionDirectories } from './session-directories.js';

const scope = new Scope();
afterEach(() => scope.close());

it('turns pins into copies unless that takes the reserve, and follows no other link', async () => {
  const state = await scope.tempDir('unpin');
  const directories = new SessionDirectories(state);
  const [dir, entry, names] = [directories.pathOf('s'), join(state, 'entry'), ['in', 'größe/in']];
  writeFileSync(entry, 'content', { mode: 0o600 });
  for (const name of names) {
    const pin = newPinPath(dir);
    for (const path of [pin, join(dir, name)]) mkdirSync(dirname(path), { recursive: true });
    linkSync(entry, pin);
    symlinkSync(pinLinkText(dir, name, pin), join(dir, name));
  }
  symlinkSync(entry, join(dir, 'other'));
  writeFileSync(`${dir}+pins/copy`, 'left by a crash');
  await expect(new SessionDirectories(state, 2 ** 60).unpin('s')).rejects.toMatchObject({ code: 'ENOSPC' });
  expect([directories.hasPins('s'), existsSync(join(dir, 'in'))]).toEqual([true, true]);

  await directories.unpin('s');
  for (const path of [entry, ...names.map((name) => join(dir, name))]) {
    expect(lstatSync(path)).toMatchObject({ nlink: 1, mode: 0o100600 });
    expect(readFileSync(path, 'utf8')).toBe('content');
  }
  expect([directories.hasPins('s'), lstatSync(join(dir, 'other')).isSymbolicLink()]).toEqual([false, true]);
});
