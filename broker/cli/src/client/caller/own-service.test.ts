import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { hostPaths } from '../../config/paths.js';
import { managerOf } from '../../service/manager.js';
import { serviceStart } from './own-service.js';

const START = 'systemctl --user start reelhost';
const home = (): string => join(dir, 'my "own" $$HOME 100%% café');

beforeEach(() => {
  vi.stubEnv('HOME', dir);
  vi.stubEnv('REELHOST_HOME', home());
  vi.spyOn(process, 'platform', 'get').mockReturnValue('linux');
  vi.spyOn(process as { getuid(): number }, 'getuid').mockReturnValue(1_000);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

function install(stateDir = hostPaths().stateDir, edit = (unit: string) => unit): void {
  const { file, describe } = managerOf('user');
  const unit = describe({
    command: ['/node', '/reelhost.js', 'up', '--config', hostPaths().config],
    reload: ['/node', '/reelhost.js', 'reload', '--state-dir', stateDir],
    env: { REELHOST_HOME: home() },
    stopWithinSec: 60,
  });
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, edit(unit));
}

it('names the service only for the host that the unit runs', () => {
  expect(serviceStart({})).toBeUndefined();
  install();
  expect(serviceStart({})).toBe(START);
  expect(serviceStart({ stateDir: join(dir, 'second') })).toBeUndefined();
  vi.stubEnv('REELHOST_HOME', join(dir, 'other'));
  expect(serviceStart({})).toBeUndefined();
  expect(serviceStart({ stateDir: join(home(), 'state') })).toBe(START);
});

it('finds the service of a host whose configuration sets another state directory', () => {
  install(join(dir, 'disk'));
  expect([serviceStart({}), serviceStart({ stateDir: join(dir, 'disk') })]).toEqual([START, START]);
  expect(serviceStart({ config: join(dir, 'other.toml') })).toBeUndefined();
});

it('recognises a unit without ExecReload, and ignores a unit that it cannot parse', () => {
  install(undefined, (unit) => unit.replace(/^ExecReload=.*\n/m, ''));
  expect(serviceStart({})).toBe(START);
  install(undefined, () => 'ExecStart="\\x20"\n');
  expect(serviceStart({})).toBeUndefined();
});
