import { mkdirSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { systemFolders, systemProgram } from './system-folders.js';

const scope = new Scope();
afterEach(() => scope.close());
const { username, homedir } = userInfo();

it.each([
  '/run/current-system/sw/bin/bwrap',
  `/etc/profiles/per-user/${username}/bin/bwrap`,
  `${homedir}/.nix-profile/bin/bwrap`,
])('finds %s behind a file that cannot run', async (path) => {
  const root = await scope.tempDir('root');
  for (const file of ['/usr/bin/bwrap', path]) mkdirSync(dirname(root + file), { recursive: true });
  writeFileSync(`${root}/usr/bin/bwrap`, '');
  writeFileSync(root + path, '', { mode: 0o755 });
  const folders = systemFolders().map((folder) => root + folder);
  expect(systemProgram('bwrap', folders)).toBe(root + path);
  expect(systemProgram('cp', folders)).toBeUndefined();
});
