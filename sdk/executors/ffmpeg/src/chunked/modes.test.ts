import { afterEach, expect, it, vi } from 'vitest';
import { Modes } from './modes.js';

afterEach(() => vi.useRealTimers());

it('asks the broker nothing while it has its slot, and afterwards only when a report comes back', async () => {
  vi.useFakeTimers();
  const { signal } = new AbortController();
  const reporter = { coordinate: vi.fn() };
  const [inspect, work] = [vi.fn(async () => ({})), vi.fn(async () => undefined)];
  let echo = () => undefined;
  const nextReport = () =>
    new Promise((resolve) => {
      echo = resolve;
    });
  const modes = new Modes(reporter, { inspect, nextReport });
  const brokerShows = async (view: object) => {
    inspect.mockResolvedValue(view);
    echo();
    await vi.advanceTimersByTimeAsync(60_000);
    return [inspect.mock.calls.length, work.mock.calls.length];
  };

  await modes.whileBusy(work, signal);
  expect([modes.hasSlot, reporter.coordinate.mock.calls, await brokerShows({})]).toEqual([true, [], [0, 1]]);

  modes.delegate();
  void modes.whileBusy(work, signal);
  const [busy] = reporter.coordinate.mock.lastCall;
  await vi.advanceTimersByTimeAsync(60_000);
  expect(await brokerShows({ progress: { busy: busy - 1 } })).toEqual([2, 1]);
  expect(await brokerShows({ progress: { busy }, waiting: { message: 'the host' } })).toEqual([3, 1]);
  expect(await brokerShows({ progress: { busy } })).toEqual([4, 2]);

  void modes.deliver(signal);
  await brokerShows({ progress: { busy: busy + 1 } });
  expect(reporter.coordinate.mock.calls).toEqual([[undefined], [busy], [undefined], [busy + 1]]);
});
