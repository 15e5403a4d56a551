/** Stopping and starting at a fake launchctl that has the delays and errors which users of the real one report. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { config, dir } from '../../tests/host.js';
import { type Manager, managerOf, startService, stopService } from './manager.js';
import { installService, uninstallService } from './service.js';

let manager: Manager;
beforeEach(() => {
  vi.stubEnv('HOME', dir);
  vi.stubEnv('REELHOST_HOME', dir);
  vi.stubEnv('PATH', dir);
  vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin');
  const user = process.getuid?.() || 501;
  vi.spyOn(process as { getuid(): number }, 'getuid').mockReturnValue(user);
  manager = managerOf('user');
  mkdirSync(dirname(manager.file), { recursive: true });
  writeFileSync(manager.file, manager.describe({ command: ['/node'], env: {}, stopWithinSec: 60 }));
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

/** The job stays listed for `calls` calls. Its label is refused for one call more. */
function launchctl(calls: number, bootoutError: number): void {
  writeFileSync(join(dir, 'left'), `${calls}\n`);
  const script = `#!/bin/sh
cd "$HOME"; read left < left; echo $((left - 1)) > left
case $1 in
  print) [ $left -gt 0 ] || exit 113;;
  bootout) [ ${bootoutError} = 0 ] || echo 'Boot-out failed: ${bootoutError}: text' >&2; exit ${bootoutError};;
  bootstrap) [ $left -lt -1 ] || exit 5; : > started;;
esac`;
  writeFileSync(join(dir, 'launchctl'), script, { mode: 0o755 });
}

it.each([0, 36])('a restart waits until the job is gone when bootout returns early with %i', async (code) => {
  launchctl(3, code);
  await stopService(manager);
  expect(readFileSync(join(dir, 'left'), 'utf8')).toBe('-1\n');
  await startService(manager);
  expect(existsSync(join(dir, 'started'))).toBe(true);
});

it('uninstall removes the file of a job that is not loaded', async () => {
  launchctl(0, 3);
  expect(await uninstallService({})).toBe(0);
  expect(existsSync(manager.file)).toBe(false);
});

it.each([
  [1, 'Boot-out failed: 1'],
  [0, 'has not stopped'],
])('uninstall keeps the file of a job that goes on after bootout has ended with %i', async (code, message) => {
  launchctl(1_000, code);
  let now = 0;
  vi.spyOn(Date, 'now').mockImplementation(() => (now += 40_000));
  await expect(uninstallService({})).rejects.toThrow(message);
  expect(existsSync(manager.file)).toBe(true);
});

it('leaves a file of somebody else as it is', async () => {
  writeFileSync(manager.file, 'mine');
  config('');
  const refusal = { code: 2, message: expect.stringContaining('was not changed') };
  await expect(uninstallService({})).rejects.toMatchObject(refusal);
  await expect(installService({ config: join(dir, 'up.toml') })).rejects.toMatchObject(refusal);
  expect(readFileSync(manager.file, 'utf8')).toBe('mine');
});
