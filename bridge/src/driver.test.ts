import { expect, test, vi } from 'vitest';
import { FOREVER } from './core/upstream.js';
import { Driver } from './driver.js';

test('a durable row that cannot be written holds back its message and later inputs, but not a stop', () => {
  let isFull = true;
  const sent = [];
  const onExit = vi.fn();
  const step = ({ text }) =>
    text
      ? { rows: [{ id: text, validUntil: FOREVER, text }], effects: [{ kind: 'send', text }] }
      : { rows: [], effects: [] };
  const commit = () => {
    if (isFull) throw new Error('full');
  };
  const driver = new Driver({
    upstream: { step },
    now: () => 0,
    log: vi.fn(),
    journal: { commit },
    link: { send: (_generation, text) => sent.push(text) },
    onExit,
  });
  for (const text of ['a', 'b']) driver.input({ text });
  expect(sent).toEqual([]);
  isFull = false;
  driver.input({ kind: 'timePassed' });
  isFull = true;
  driver.input({ text: 'c' });
  driver.input({ kind: 'stopRequested' });
  expect([sent, onExit.mock.calls]).toEqual([['a', 'b'], [[75]]]);
});

test('ticks once a second while idle, and four times a second for a while after an input', () => {
  vi.useFakeTimers();
  const afterTick = vi.fn(() => true);
  const step = () => ({ rows: [], effects: [] });
  const driver = new Driver({ upstream: { step }, now: () => 0, journal: { commit: vi.fn() }, afterTick });
  const ticksIn = (ms) => {
    afterTick.mockClear();
    vi.advanceTimersByTime(ms);
    return afterTick.mock.calls.length;
  };
  try {
    expect([ticksIn(2_000), ticksIn(10_000)]).toEqual([8, 10]);
    driver.input({ kind: 'hostChanged' });
    afterTick.mockReturnValue(false);
    expect(ticksIn(10_000)).toBe(40);
    driver.stop();
    expect(vi.getTimerCount()).toBe(0);
  } finally {
    vi.useRealTimers();
  }
});
