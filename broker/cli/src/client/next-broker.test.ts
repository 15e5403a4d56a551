import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { isUpRunning } from './next-broker.js';
import { writeUpStatus } from './status-file.js';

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
