/** The requests of a client: what is sent when, what is held, what becomes of them when the connection is cut. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type RequestEffect, RequestTable } from './request-table.js';

const AGAIN = { repeatable: true };
const ONCE = { repeatable: false };
const LONG_POLL = { repeatable: true, longPoll: true };

function said(effects: readonly RequestEffect[]): string[] {
  return effects.map((effect) => `${effect.type} ${effect.requestId}`);
}

test('requests wait for a connection and for space in the window, and are sent in order', () => {
  const table = new RequestTable();
  for (const id of ['a', 'b', 'c']) expect(said(table.add(id, id, AGAIN))).toEqual([]);
  expect(said(table.linkUp({ all: 2, longPoll: 2 }))).toEqual(['send a', 'send b', 'hold c']);
  expect(said(table.add('d', 'd', AGAIN))).toEqual([]);
  expect(said(table.close('b'))).toEqual(['send c', 'hold d']);
  expect(said(table.close('d'))).toEqual([]);
});

test('long polls wait only for each other, and never delay other requests', () => {
  const table = new RequestTable();
  table.linkUp({ all: Number.POSITIVE_INFINITY, longPoll: 2 });
  expect(said(table.add('p1', '', LONG_POLL))).toEqual(['send p1']);
  expect(said(table.add('p2', '', LONG_POLL))).toEqual(['send p2']);
  expect(said(table.add('p3', '', LONG_POLL))).toEqual(['hold p3']);
  expect(said(table.add('p4', '', LONG_POLL))).toEqual([]);
  for (let n = 0; n < 100; n++) expect(said(table.add(`h${n}`, '', AGAIN))).toEqual([`send h${n}`]);
  expect(said(table.close('h5'))).toEqual([]);
  expect(said(table.close('p1'))).toEqual(['send p3', 'hold p4']);
});

test('a reconnect sends repeatable and held requests in order, and other sent ones have an unknown outcome', () => {
  const table = new RequestTable();
  table.linkUp({ all: Number.POSITIVE_INFINITY, longPoll: 1 });
  table.add('once', '', ONCE);
  table.add('p1', '', LONG_POLL);
  table.add('again', '', AGAIN);
  table.add('p2', '', LONG_POLL);
  expect(said(table.linkDown())).toEqual(['unknownOutcome once']);
  expect(said(table.linkUp({ all: 9, longPoll: 2 }))).toEqual(['send again', 'send p1', 'send p2']);
});

test('requests never exceed the window, get lost, or are sent twice on one connection', () => {
  const step = fc.oneof(
    fc.record({ do: fc.constant('add' as const), longPoll: fc.boolean(), repeatable: fc.boolean() }),
    fc.record({ do: fc.constant('close' as const), pick: fc.nat(40) }),
    fc.record({ do: fc.constant('cut' as const) }),
    fc.record({
      do: fc.constant('up' as const),
      all: fc.integer({ min: 1, max: 5 }),
      longPoll: fc.integer({ min: 1, max: 3 }),
    }),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const table = new RequestTable();
      const open = new Map<string, { readonly longPoll: boolean; readonly repeatable: boolean }>();
      const atBroker = new Set<string>();
      let window = { all: 0, longPoll: 0 };
      let last = 0;
      const apply = (effects: readonly RequestEffect[]): void => {
        for (const effect of effects) {
          if (effect.type === 'hold') continue;
          if (effect.type === 'unknownOutcome') {
            expect(open.get(effect.requestId)?.repeatable).toBe(false);
            open.delete(effect.requestId);
            continue;
          }
          expect(atBroker.has(effect.requestId)).toBe(false);
          atBroker.add(effect.requestId);
        }
      };
      for (const each of steps) {
        if (each.do === 'add') {
          const id = `r${++last}`;
          open.set(id, each);
          apply(table.add(id, id, each));
        } else if (each.do === 'close') {
          const id = [...open.keys()][each.pick % Math.max(1, open.size)];
          if (id === undefined) continue;
          open.delete(id);
          atBroker.delete(id);
          apply(table.close(id));
        } else if (each.do === 'cut') {
          atBroker.clear();
          window = { all: 0, longPoll: 0 };
          apply(table.linkDown());
        } else {
          if (window.all > 0) apply(table.linkDown());
          atBroker.clear();
          window = { all: each.all, longPoll: each.longPoll };
          apply(table.linkUp(window));
        }
        const longPoll = [...atBroker].filter((id) => open.get(id)?.longPoll === true).length;
        expect(atBroker.size).toBeLessThanOrEqual(window.all);
        expect(longPoll).toBeLessThanOrEqual(window.longPoll);
        const immediate = [...open].filter(([, kind]) => !kind.longPoll).length;
        if (atBroker.size < window.all && longPoll >= Math.min(window.longPoll, open.size - immediate)) {
          expect(atBroker.size - longPoll).toBe(immediate);
        }
      }
    }),
    { numRuns: 300 },
  );
});
