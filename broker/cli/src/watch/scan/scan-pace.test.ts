import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { CheckPace } from './scan-pace.js';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance'] });
  vi.spyOn(process, 'cpuUsage').mockReturnValue({ user: 150_000, system: 50_000 });
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

it('allows a few checks of 200 ms in a row, and then under a twentieth of a core', async () => {
  const pace = new CheckPace();
  const pauses = [];
  for (let checks = 0; checks < 100; checks += 1) {
    await pace.run(async () => undefined);
    pauses.push(Math.max(0, pace.msUntilCheck));
    vi.advanceTimersByTime(pauses.at(-1));
  }
  expect(pauses.slice(0, 4)).toEqual([0, 0, 0, 0]);
  expect(Math.min(...pauses.slice(10))).toBeGreaterThan(20 * 200);
});

it('does not add up the pauses of checks that the ends of jobs have forced', async () => {
  const pace = new CheckPace();
  for (let checks = 0; checks < 100; checks += 1) await pace.run(async () => undefined);
  expect(pace.msUntilCheck).toBeLessThan(6_000);
});
