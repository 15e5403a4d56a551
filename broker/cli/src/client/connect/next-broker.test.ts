import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { writeUpStatus } from '../state-dir/status-file.js';
import { askAcrossRestarts, isUpRunning, WaitLimit } from './next-broker.js';

it.each([
  ['restarts its broker', false, ['stopped'], true],
  ['stops, and an executor still works', true, ['stopped', 'stopping'], true],
  ['has stopped all parts, and only sends its last notification', true, ['stopped', 'stopped'], false],
])('whether commands wait for an up that %s', (_what, stopping, phases, isAwaited) => {
  const stateDir = mkdtempSync(join(tmpdir(), 'rh-next-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  writeUpStatus(stateDir, { config: 'config.toml', startedAt: 0, stopping, parts: phases.map((phase) => ({ phase })) });
  expect(isUpRunning(stateDir)).toBe(isAwaited);
});

it('the wait for a broker uses up a part of --timeout', async () => {
  const stateDir = mkdtempSync(join(tmpdir(), 'rh-next-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  writeUpStatus(stateDir, { config: 'config.toml', startedAt: 0, stopping: false, parts: [] });
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  onTestFinished(() => clock.mockRestore());
  const options = { stateDir, socket: join(stateDir, 's'), waitLimit: new WaitLimit(1000) };
  const ask = async () => (now += 400);
  await askAcrossRestarts(options, ask, (at) => at < 800);
  expect(options.waitLimit.leftMs()).toBe(600);
  await expect(askAcrossRestarts(options, ask, () => true)).rejects.toMatchObject({ code: 6 });
});
