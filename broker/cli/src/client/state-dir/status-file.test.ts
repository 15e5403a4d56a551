/** Status files that a power cut has left, whose pid and start time a process of this boot has again. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeHostFile } from '@reelhost/daemon/host/host-files';
import { readGuest } from '@reelhost/daemon/pauses/work-gate';
import { processMark } from '@reelhost/daemon/platform/processes';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { readBridgeStatus } from './bridge-status.js';
import { isUpAlive, readUpStatus, signalUp, writeUpStatus } from './status-file.js';

const scope = new Scope();
afterEach(() => scope.close());

function change(dir, name, fields) {
  const file = join(dir, `${name}.status.json`);
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...fields }));
}

test.runIf(requires('linux'))('no process of an earlier boot counts as running', async () => {
  const dir = await scope.tempDir('boot');
  writeUpStatus(dir, { config: 'a.toml', startedAt: 0, parts: [] });
  writeHostFile(dir, 'bridgeStatus', { pid: process.pid, state: 'connected' });
  writeHostFile(dir, 'guestStatus', { schema: 'reelhost.guest-status/1', pid: process.pid });
  const running = async () => [
    readUpStatus(dir) !== null,
    (await readBridgeStatus(dir)).alive,
    readGuest(dir) !== null,
  ];
  expect(await running()).toEqual([true, true, true]);
  for (const name of ['up', 'bridge', 'guest']) change(dir, name, { boot: 'an earlier one' });
  expect(await running()).toEqual([false, false, false]);
  writeFileSync(join(dir, 'bridge.status.json'), '');
  expect(await readBridgeStatus(dir)).toMatchObject({ alive: false, unreadable: null });
});

test('the status file of an earlier release is accepted, unless it has the pid of the reading process', async () => {
  const dir = await scope.tempDir('boot');
  writeUpStatus(dir, { config: 'a.toml', startedAt: 0, parts: [] });
  change(dir, 'up', { boot: undefined });
  expect(readUpStatus(dir)).toBeNull();
  change(dir, 'up', { pid: process.ppid, mark: processMark(process.ppid) });
  expect(isUpAlive(readUpStatus(dir))).toBe(true);
});

test('a host whose process cannot be identified counts as running, but gets no signal', async () => {
  const dir = await scope.tempDir('boot');
  writeUpStatus(dir, { config: 'a.toml', startedAt: 0, parts: [] });
  const unknown = { ...readUpStatus(dir), mark: null };
  expect(isUpAlive(unknown)).toBe(true);
  expect(() => signalUp(unknown, 'SIGCONT')).toThrow('cannot tell whether process');
  for (const gone of [{ pid: 0x7ffffffe }, { mark: 'of an earlier process' }]) {
    expect(isUpAlive({ ...unknown, ...gone })).toBe(false);
    expect(() => signalUp({ ...unknown, ...gone }, 'SIGCONT')).not.toThrow();
  }
});
