/** The control groups and properties have the forms that systemd 252 gives them. */
import { expect, it } from 'vitest';
import { endsWithCommand, parseUnit } from './caller-unit.js';

const MANAGER = '/user.slice/user-1000.slice/user@1000.service';

it.each([
  [`0::${MANAGER}/app.slice/app-org.gnome.Terminal.slice/vte-spawn-1.scope\n`, 'vte-spawn-1.scope', 1_000],
  [`2:cpu:/\n1:name=systemd:${MANAGER}/app.slice/night.service\n0::/\n`, 'night.service', 1_000],
  [`9:name=systemd:/\n1:cpu:/\n0::${MANAGER}/app.slice/night.service\n`, 'night.service', 1_000],
  [`0::${MANAGER}/app.slice/_cpu.service/payload\n`, 'cpu.service', 1_000],
  ['0::/user.slice/user-1000.slice/session-4.scope\n', 'session-4.scope', undefined],
  ['0::/system.slice/cron.service\n', 'cron.service', undefined],
  [`0::/machine.slice/box.scope/payload${MANAGER}/app.slice/night.service\n`, 'box.scope', undefined],
  ['0::/\n', undefined, undefined],
  ['1:name=systemd:/docker/1f2e\n', undefined, undefined],
  ['', undefined, undefined],
])('finds the unit in %j', (cgroups, unit, managerUid) => {
  expect(parseUnit(cgroups)).toEqual(unit && { unit, managerUid });
});

it.each([
  ['a oneshot unit', {}, 'caller', true],
  ['the script of a oneshot unit', { MainPID: 1 }, 'caller', true],
  ['a host that such a script leaves behind', { MainPID: 1 }, 'host', true],
  ['a unit before systemd 250', { ExitType: undefined, KillMode: 'mixed' }, 'caller', true],
  ['the main process of a simple unit', { Type: 'simple' }, 'caller', true],
  ['a child of a daemon', { Type: 'simple', MainPID: 1 }, 'caller', false],
  ['a host that is the unit itself', {}, 'host', false],
  ['a unit that remains', { RemainAfterExit: 'yes' }, 'caller', false],
  ['a unit that spares children', { KillMode: 'process' }, 'caller', false],
  ['a unit that kills nothing', { KillMode: 'none' }, 'caller', false],
  ['a unit that waits for all processes', { Type: 'simple', ExitType: 'cgroup' }, 'caller', false],
  ['a forking unit', { Type: 'forking' }, 'caller', false],
] as const)('judges %s', (_, changes, role, ends) => {
  const usual = { Type: 'oneshot', ExitType: 'main', MainPID: 7, KillMode: 'control-group', RemainAfterExit: 'no' };
  const lines = Object.entries({ ...usual, ...changes }).flatMap(([name, value]) => (value ? `${name}=${value}` : []));
  expect(endsWithCommand(lines.join('\n'), role, 7)).toBe(ends);
});

it('predicts no early end if systemctl gives no output', () => {
  expect(endsWithCommand('', 'caller', 7)).toBe(false);
});
