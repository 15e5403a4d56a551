import { expect, test, vi } from 'vitest';
import { FOREVER } from './core/upstream.js';
import { Driver } from './driver.js';

test('a durable row that cannot be written holds back its message and later inputs, but not a stop', () => {
  let isFull = true;
  const sent = [];
  const onExit = vi.fn();
  const step = ({ text }) =>
    text
      ? { rows: [{ id: text, validUntil: FOREVER, text }], orders: [{ kind: 'send', text }] }
      : { rows: [], orders: [] };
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
