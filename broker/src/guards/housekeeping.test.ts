import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Housekeeping } from './housekeeping.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function idleBroker() {
  const chore = { everyMs: 250, hasBacklog: false, run: vi.fn() };
  const state = { hasWork: false };
  const housekeeping = new Housekeeping(() => state.hasWork, Date.now);
  housekeeping.start([chore, { everyMs: 1000, run: () => undefined }]);
  vi.advanceTimersByTime(10_000);
  const runsIn = (ms: number): number => {
    chore.run.mockClear();
    vi.advanceTimersByTime(ms);
    return chore.run.mock.calls.length;
  };
  return { chore, state, housekeeping, runsIn };
}

it('runs the chores of an idle broker rarely, from one timer, but always before an input', () => {
  const { chore, housekeeping, runsIn } = idleBroker();
  expect([runsIn(60_000), vi.getTimerCount()]).toEqual([12, 1]);
  chore.run.mockClear();
  housekeeping.catchUp();
  housekeeping.catchUp();
  expect(chore.run).toHaveBeenCalledOnce();
  housekeeping.stop();
  housekeeping.noteWrite();
  expect(vi.getTimerCount()).toBe(0);
});

it('keeps each interval for a while after a write', () => {
  const { housekeeping, runsIn } = idleBroker();
  housekeeping.catchUp();
  housekeeping.noteWrite();
  expect([runsIn(2000), runsIn(4000)]).toEqual([8, 0]);
});

it.each(['work', 'backlog'])('keeps each interval while there is %s', (kind) => {
  const { chore, state, housekeeping, runsIn } = idleBroker();
  state.hasWork = kind === 'work';
  chore.hasBacklog = kind === 'backlog';
  housekeeping.catchUp();
  expect(runsIn(10_000)).toBe(40);
});
