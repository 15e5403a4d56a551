import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, realpathSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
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

it.runIf(requires('bubblewrap'))('finds nice and the tools of a script where NixOS has them, without a PATH', () => {
  const profile = '/run/current-system/sw/bin';
  const kept = readdirSync('/').filter((name) => !['bin', 'dev', 'proc', 'run'].includes(name));
  const mounts = [
    ...kept.flatMap((name) => ['--ro-bind-try', `/${name}`, `/${name}`]),
    ...['--dev', '/dev', '--proc', '/proc', '--tmpfs', '/usr/bin', '--ro-bind', realpathSync('/bin/sh'), '/bin/sh'],
    ...['nice', 'sleep'].flatMap((name) => ['--ro-bind', systemProgram(name) ?? '', `${profile}/${name}`]),
    ...['--ro-bind', process.execPath, process.execPath],
  ];
  const script = `const { NICE } = await import('@reelhost/daemon/platform/nice');
    const { runScript } = await import('@reelhost/daemon/platform/fixed-script');
    console.log(NICE, (await runScript('sleep 0', [])).exitCode);`;
  const argv = [...mounts, '--unsetenv', 'PATH', process.execPath, '--input-type=module', '-e', script];
  expect(execFileSync('bwrap', argv, { encoding: 'utf8' })).toBe(`${profile}/nice 0\n`);
});
