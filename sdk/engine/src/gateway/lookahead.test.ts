import { expect, it } from 'vitest';
import { Lookahead } from './lookahead.js';

it('each queue lets four large inputs, or many small ones, upload early', () => {
  const lookahead = new Lookahead();
  const ahead = (key: string, bytes: number) =>
    Array.from({ length: 300 }, () => lookahead.join(key, bytes, undefined)).filter(({ isNext }) => isNext).length;
  expect([ahead('large', 2 ** 32), ahead('medium', 2 ** 26), ahead('small', 1)]).toEqual([4, 16, 256]);
});

it('waiting work gets its turn in order, can be cancelled, and fails with the work ahead', async () => {
  const lookahead = new Lookahead();
  const stop = new AbortController();
  const tickets = Array.from({ length: 7 }, (_, at) =>
    lookahead.join('a', 2 ** 32, at === 5 ? stop.signal : undefined),
  );
  lookahead.giveUp('a', 3_600_000, new Error('too soon'));
  tickets[0]?.leave();
  stop.abort();
  lookahead.giveUp('a', 0, new Error('no runner'));
  const ends = tickets.slice(4).map(({ turn }) =>
    turn.then(
      () => 'turn',
      ({ message }) => message,
    ),
  );
  expect(await Promise.all(ends)).toEqual(['turn', 'the work was cancelled', 'no runner']);
});
