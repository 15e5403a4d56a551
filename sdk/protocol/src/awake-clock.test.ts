import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { AwakeClock } from './awake-clock.js';

const HOUR = 3_600_000;
let sleptMs = 0;

beforeEach(() => {
  sleptMs = 0;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'Date'] });
  vi.spyOn(performance, 'now').mockImplementation(() => Date.now() + sleptMs);
});
afterEach(() => {
  // In this order: a spy on a fake timer would put that timer back.
  vi.restoreAllMocks();
  vi.useRealTimers();
});

it('excludes and reports a sleep that the system clock counts', () => {
  const clock = new AwakeClock(true);
  clock.onSleep = vi.fn();
  const start = clock.now();
  vi.advanceTimersByTime(60_000);
  sleptMs += 8 * HOUR;
  vi.advanceTimersByTime(30_000);
  expect(clock.now() - start).toBe(90_000);
  expect(vi.mocked(clock.onSleep).mock.calls).toEqual([[8 * HOUR]]);
});

it('waits out the rest of a timeout whose timer fires on waking', () => {
  const clock = new AwakeClock(true);
  const run = vi.fn();
  const timers = vi.spyOn(globalThis, 'setTimeout');
  clock.after(HOUR, run);
  vi.advanceTimersByTime(HOUR / 2);
  sleptMs += 8 * HOUR;
  clearTimeout(timers.mock.results[0].value);
  timers.mock.calls[0][0]();
  vi.advanceTimersByTime(HOUR / 2 - 2_000);
  expect(run).not.toHaveBeenCalled();
  vi.advanceTimersByTime(2_000);
  expect(run).toHaveBeenCalledOnce();
});

it('has no timer of its own where the system stops the clock, and waits longer than one timer can', () => {
  const clock = new AwakeClock(false);
  clock.now();
  expect(vi.getTimerCount()).toBe(0);
  const [run, cancelled] = [vi.fn(), vi.fn()];
  clock.after(1_000 * HOUR, run);
  const cancel = clock.after(1_000 * HOUR, cancelled);
  vi.advanceTimersByTime(999 * HOUR);
  cancel();
  expect(run).not.toHaveBeenCalled();
  vi.advanceTimersByTime(HOUR);
  expect([run.mock.calls.length, cancelled.mock.calls.length]).toEqual([1, 0]);
});
