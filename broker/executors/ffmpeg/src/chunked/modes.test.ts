import { afterEach, expect, it, vi } from 'vitest';
import { Modes } from './modes.js';

afterEach(() => vi.useRealTimers());

it('a coordinator works at once in its slot, and without one only when the broker has admitted it', async () => {
  vi.useFakeTimers();
  const { signal } = new AbortController();
  const work = vi.fn(async () => undefined);
  let wake = () => undefined;
  const nextEcho = () =>
    new Promise((resolve) => {
      wake = resolve;
    });
  const reporter = { coordinate: vi.fn(), nextEcho, echo: undefined };
  const modes = new Modes(reporter);
  const runsAfter = async (echo: object) => {
    reporter.echo = echo;
    wake();
    await vi.advanceTimersByTimeAsync(60_000);
    return work.mock.calls.length;
  };

  await modes.whileBusy(work, signal);
  expect([modes.hasSlot, reporter.coordinate.mock.calls, await runsAfter({})]).toEqual([true, [], 1]);

  modes.delegate();
  void modes.whileBusy(work, signal);
  const [busy] = reporter.coordinate.mock.lastCall;
  expect(await runsAfter({ busy: busy - 1 })).toBe(1);
  expect(await runsAfter({ busy, waiting: 'the host' })).toBe(1);
  expect(await runsAfter({ busy })).toBe(2);

  void modes.deliver(signal);
  await runsAfter({ busy: busy + 1 });
  expect(reporter.coordinate.mock.calls).toEqual([[undefined], [busy], [undefined], [busy + 1]]);
});
