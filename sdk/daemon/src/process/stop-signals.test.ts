import { afterEach, expect, it, vi } from 'vitest';
import { onStopSignal } from './stop-signals.js';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** The requests to stop that these events cause. A number lets so many milliseconds pass. */
function requestsOf(events: readonly (NodeJS.Signals | number)[]): string[] {
  vi.useFakeTimers();
  const on = vi.spyOn(process, 'on').mockReturnValue(process);
  vi.spyOn(process, 'once').mockReturnValue(process);
  const requests: string[] = [];
  onStopSignal((signal) => requests.push(signal));
  for (const event of events) {
    if (typeof event === 'number') vi.advanceTimersByTime(event);
    else on.mock.calls.find(([name]) => name === event)?.[1](event);
  }
  return requests;
}

/** Under `nohup`, SIGHUP is no request at all. */
const mayHangUp = (): boolean => requestsOf(['SIGHUP']).length > 0;

it.for([
  [['SIGTERM', 'SIGHUP'], 1],
  [['SIGHUP', 'SIGTERM'], 1],
  [['SIGHUP', 'SIGTERM', 'SIGTERM'], 2],
  [['SIGHUP', 'SIGINT'], 2],
  [['SIGHUP', 1_000, 'SIGTERM'], 2],
  [['SIGTERM', 'SIGTERM'], 2],
] as const)('%j makes %i requests to stop', ([events, count], { skip }) => {
  if (!mayHangUp()) skip('the tests run with SIGHUP ignored');
  vi.restoreAllMocks();
  expect(requestsOf(events)).toHaveLength(count);
});
