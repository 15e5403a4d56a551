import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test, vi } from 'vitest';
import { isSystemStopping } from './system-state.js';

// The notices of systemd 252 begin like this.
const GOING_DOWN = 'System is going down. Unprivileged users are not permitted to log in anymore.';
const BOOTING = 'System is booting up. Unprivileged users are not permitted to log in yet.';
const FIRST_CALL = '[ ! -e called ] && : > called &&';
const scope = new Scope();
afterEach(async () => {
  vi.unstubAllEnvs();
  await scope.close();
});

test.each([
  ['says stopping', true, 'echo stopping; exit 1'],
  ['says running', false, 'echo running'],
  ['says degraded', false, 'echo degraded; exit 1'],
  ['says offline', false, 'echo offline; exit 1'],
  ['is not installed', false, undefined],
  ['is killed once', true, `${FIRST_CALL} kill $$; echo stopping; exit 1`],
  ['is killed each time', false, 'kill $$'],
  ['has no D-Bus', false, 'exit 1'],
  ['has no D-Bus during a boot', false, `echo ${BOOTING} > nologin; exit 1`],
  ['loses D-Bus in a shutdown', true, `echo ${GOING_DOWN} > nologin; echo unknown; exit 1`],
  ['loses D-Bus before the notice is written', true, `${FIRST_CALL} exit 1; echo ${GOING_DOWN} > nologin; exit 1`],
  ['says running before a scheduled shutdown', false, `echo ${GOING_DOWN} > nologin; echo running`],
])('if systemctl %s, the system is stopping: %s', async (_, expected, script) => {
  const dir = await scope.tempDir('system');
  mkdirSync(join(dir, 'systemd/system'), { recursive: true });
  if (script !== undefined)
    writeFileSync(join(dir, 'systemctl'), `#!/bin/sh\ncd "$PATH"\n${script}\n`, { mode: 0o700 });
  vi.stubEnv('PATH', dir);
  expect(isSystemStopping(dir)).toBe(expected);
});
