import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { suspendClock } from './suspend-clock.js';
import { wslUptime } from './wsl-uptime.js';

const HOUR = 3_600_000;
const scope = new Scope();
afterEach(() => scope.close());

async function machine() {
  const path = join(await scope.tempDir('wsl'), 'bridge.slept');
  const time = { up: 500_000, wall: 1_700_000_000_000, boot: 'a' };
  const [fineMs, wallMs] = [() => time.up, () => time.wall];
  const startBridge = () => suspendClock({ fineMs, wallMs, coarseMs: wslUptime(path, time.boot, fineMs, wallMs) });
  return { path, time, startBridge };
}

it('counts a sleep that only the wall clock shows, also for the next bridge and while none runs', async () => {
  const { time, startBridge } = await machine();
  const first = startBridge();
  expect(first.now()).toBe(500_000);
  time.wall += HOUR;
  expect(first.now()).toBe(500_000 + HOUR);
  expect(startBridge().now()).toBe(500_000 + HOUR);
  time.wall += HOUR;
  expect(startBridge().now()).toBe(500_000 + 2 * HOUR);
  time.boot = 'b';
  expect(startBridge().now()).toBe(500_000);
});

it('ignores a wall clock that wavers, and finds the next sleep after it was set back', async () => {
  const { time, startBridge } = await machine();
  const clock = startBridge();
  for (const step of [2_000, -2_000, 2_000, -2_000, -24 * HOUR]) {
    time.wall += step;
    expect(clock.now()).toBe(500_000);
  }
  time.wall += HOUR;
  expect(clock.now()).toBe(500_000 + HOUR);
});

it('reads the sleep that a bridge of 0.5.0 has recorded', async () => {
  const { path, time, startBridge } = await machine();
  copyFileSync(join(repositoryRoot(), 'fixtures/releases/recorded/23fb7f8b/bridge.slept'), path);
  time.wall += HOUR;
  expect(startBridge().now()).toBe(500_000 + HOUR);
});
