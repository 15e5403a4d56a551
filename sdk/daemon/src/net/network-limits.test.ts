import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { KnownStores, OutageBudget, StallWatch } from './network-limits.js';
import { TunnelRefused } from './tunnel.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it.each([0, 2_000, 10_000])('an outage is given up after about a minute if each try takes %d ms', (tryMs) => {
  const budget = new OutageBudget();
  let elapsedMs = 0;
  for (let pauseMs: number | undefined = 0; pauseMs !== undefined; ) {
    elapsedMs += pauseMs + tryMs;
    pauseMs = budget.pauseAfter(tryMs);
  }
  expect(elapsedMs).toBeGreaterThanOrEqual(60_000);
  expect(elapsedMs).toBeLessThan(70_000);
});

it('an upload that breaks after an hour each time still gets six tries', () => {
  const budget = new OutageBudget();
  expect(Array.from({ length: 9 }, () => budget.pauseAfter(3_600_000)).indexOf(undefined)).toBe(5);
});

it('a proxy that cannot reach the server is an outage, but a wrong password or certificate is not', () => {
  const [known, url] = [new KnownStores(), new URL('https://store.test/a')];
  known.add(url);
  const expired = Object.assign(new Error('expired'), { code: 'CERT_HAS_EXPIRED' });
  const errors = [new TunnelRefused(503), new TunnelRefused(407), expired];
  expect(errors.map((error) => known.isOutage(url, error))).toEqual([true, false, false]);
});

it('a line of 40 kbit/s is no stall', () => {
  const onStall = vi.fn();
  for (const piece of new StallWatch().pieces(Buffer.alloc(4 << 20), onStall)) vi.advanceTimersByTime(piece.length / 5);
  expect([onStall.mock.calls, vi.getTimerCount()]).toEqual([[], 0]);
});

it('a receiver that always pauses for 200 s gets the file at the third try', () => {
  const watch = new StallWatch();
  const stallsByTry = [1, 2, 3].map(() => {
    const onStall = vi.fn();
    for (const _ of watch.pieces(Buffer.alloc(1), onStall)) vi.advanceTimersByTime(200_000);
    return onStall.mock.calls.length;
  });
  expect(stallsByTry).toEqual([1, 1, 0]);
});
