import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { dir } from '../../tests/host.js';
import * as systemd from '../client/caller/systemd.js';
import { checkService, type ServiceChecks } from './service-check.js';
import { systemdUnit } from './service-file.js';

const UNIT = systemdUnit({ command: [process.execPath], reload: [process.execPath], env: {}, stopWithinSec: 60 });
/** It has the weights that 0.11.0 wrote. */
const OLD_UNIT = UNIT.replace(/^CPUWeight=.*/m, 'CPUWeight=1\nCPUWeight=idle');
const IDLE_WARNING = {
  state: 'warn',
  message: expect.stringContaining('CPUWeight=idle'),
  fix: expect.stringContaining('reelhost service install'),
};

beforeEach(() => {
  vi.stubEnv('HOME', dir);
  vi.spyOn(process, 'platform', 'get').mockReturnValue('linux');
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

function check(unit: string, lingers = true): ServiceChecks {
  vi.spyOn(systemd, 'lingers').mockReturnValue(lingers);
  const file = systemd.unitFile('user');
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, unit);
  return checkService('user');
}

it.each([
  ['the current unit', UNIT],
  ["an idle weight in the owner's own unit", '[Service]\nCPUWeight=idle\n'],
  ['an idle weight in a comment', `${UNIT}#CPUWeight=idle\n`],
])('accepts %s', (_name, unit) => {
  expect(check(unit).results).toMatchObject([{ state: 'pass' }]);
});

it('warns of the CPUWeight=idle of an earlier release, and still warns about a logout', () => {
  expect(check(OLD_UNIT)).toMatchObject({ results: [IDLE_WARNING], warnsOfLogout: false });
  expect(check(OLD_UNIT, false)).toMatchObject({
    results: [IDLE_WARNING, { fix: expect.stringContaining('enable-linger') }],
    warnsOfLogout: true,
  });
});
