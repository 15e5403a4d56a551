import { copyFileSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, requiresThat } from '@reelhost/fixtures/harness';
import { expect, it, vi } from 'vitest';
import { dir } from '../../tests/host.js';
import { hostTimeZone } from './time-zone.js';
import { zoneRulesFault } from './zone-rules.js';

const TOKYO = '/usr/share/zoneinfo/Asia/Tokyo';

it.each([
  ['Asia/Tokyo', 'Asia/Tokyo'],
  [':Asia/Tokyo', 'Asia/Tokyo'],
  [`:${TOKYO}`, 'Asia/Tokyo'],
  ['/usr/share/zoneinfo/posix/Europe/Berlin', 'Europe/Berlin'],
  ['', 'UTC'],
  ['UTC0', 'UTC'],
  ['JST-9', undefined],
  ['CET-1CEST,M3.5.0,M10.5.0/3', undefined],
  ['BST', undefined],
  ['/no/such/file', undefined],
])('TZ=%s is the zone %s', (tz, zone) => {
  expect(hostTimeZone(tz)).toBe(zone);
});

it('follows links to a zone file, and does not guess for a copy or a loop', () => {
  symlinkSync(TOKYO, join(dir, 'second'));
  symlinkSync('second', join(dir, 'first'));
  symlinkSync('loop', join(dir, 'loop'));
  writeFileSync(join(dir, 'copy'), 'TZif');
  const zones = ['first', 'copy', 'loop'].map((name) => hostTimeZone(`:${join(dir, name)}`));
  expect(zones).toEqual(['Asia/Tokyo', undefined, undefined]);
});

const hasZones = requires('linux') && requiresThat('tzdata', existsSync(TOKYO) ? undefined : 'install tzdata');
it.runIf(hasZones)("finds the day from which the system's rules differ from Node's", async ({ onTestFinished }) => {
  const newYear = Date.parse('2024-01-01T12:00Z');
  expect(await zoneRulesFault('Europe/Berlin', newYear)).toBeUndefined();
  // For the system, Berlin now stays at UTC+1 all year.
  mkdirSync(join(dir, 'Europe'));
  copyFileSync('/usr/share/zoneinfo/Etc/GMT-1', join(dir, 'Europe/Berlin'));
  vi.stubEnv('TZDIR', dir);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await zoneRulesFault('Europe/Berlin', newYear)).toMatch(
    /^on 2024-04-01, Europe\/Berlin is UTC\+02:00 .* UTC\+01:00/,
  );
  expect(await zoneRulesFault('Asia/Tokyo', newYear)).toBeUndefined();
});
