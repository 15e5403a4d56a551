import { spawnSync } from 'node:child_process';
import { requires } from '@reelhost/fixtures/harness';
import { expect, it } from 'vitest';
import { dir, REELHOST } from '../../tests/host.js';
import { NO_GUEST } from '../core/guest.js';
import { checkWsl } from './wsl-checks.js';

const READY = {
  kernel: '6.6.87.2-microsoft-standard-WSL2',
  distribution: 'Debian',
  hasSystemd: true,
  hasKeepAlive: true,
  stateDir: '/state',
  stateFsType: 0xef53,
};
const faults = (facts: object, guest = {}) =>
  checkWsl({ ...READY, ...facts }, { ...NO_GUEST, ...guest })
    .filter(({ state }) => state !== 'pass')
    .map(({ state, code, message, fix }) => `${state} ${code}: ${message}; ${fix}`);

it('a host that is set up as the guide says is only called untested', () => {
  expect(faults({})).toEqual([expect.stringMatching(/^warn wsl: .*untested/)]);
});

it.each([
  [{ kernel: '4.4.0-19041-Microsoft' }, {}, /^fail wsl: .*--set-version Debian 2/],
  [{ stateFsType: 0x01021997 }, {}, /^fail wsl_state: \/state is on a Windows drive/],
  [{ hasSystemd: false }, {}, /^warn wsl_systemd: .*systemd=true/],
  [{ hasKeepAlive: false }, {}, /^warn wsl_alive: .*wsl.exe -d Debian -e sleep infinity/],
  [{}, { away_min: 5, stay_awake: true }, /^warn wsl_guest: \[guest\] away_min and stay_awake/],
])('%j with the rules %j is reported', (facts, guest, expected) => {
  expect(faults(facts, guest).at(-1)).toMatch(expected);
});

it.runIf(requires('linux'))('doctor recognises WSL by its variable', () => {
  const env = { ...process.env, REELHOST_HOME: dir, WSL_DISTRO_NAME: 'Debian' };
  const { checks } = JSON.parse(String(spawnSync(process.execPath, [REELHOST, 'doctor', '--json'], { env }).stdout));
  expect(checks.map(({ code }) => code)).toEqual(
    expect.arrayContaining(['wsl', 'wsl_state', 'wsl_systemd', 'wsl_alive']),
  );
});
