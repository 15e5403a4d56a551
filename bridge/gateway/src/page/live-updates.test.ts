import { EventEmitter } from 'node:events';
import { expect, it } from 'vitest';
import { DatabaseAway } from '../store/database.js';
import { sendUpdates } from './live-updates.js';

const IDLE = { queue: [], taskQueue: [], machines: [], work: [], failures: [], revoked: [] };

/** Opens a dashboard's event stream on an injected clock. */
function openStream() {
  const stream = { events: [], isDatabaseUp: true, availability: { isAway: false }, pass };
  let now = 0;
  let nextRound: () => void;
  const clock = {
    now: () => now,
    at: (_, run) => {
      nextRound = run;
      return () => undefined;
    },
  };
  const read = async (value) => {
    if (!stream.isDatabaseUp) throw new DatabaseAway('the connection is lost');
    return value;
  };
  const response = Object.assign(new EventEmitter(), {
    writeHead: () => undefined,
    write: (text) => stream.events.push(JSON.parse(text.slice('data: '.length))),
  });
  async function pass(seconds) {
    await new Promise(setImmediate);
    for (let second = 0; second < seconds; second += 1) {
      now += 1_000;
      nextRound();
      await new Promise(setImmediate);
    }
  }
  const fleet = { now: () => read(IDLE), senders: () => read([]) };
  const parts = { clock, log: expect.unreachable, availability: stream.availability, fleet };
  sendUpdates(parts, response, { find: '', most: 10 }, () => read(true));
  return stream;
}

it('sends an unchanged fleet once, and then a keepalive every 15 s', async () => {
  const { events, pass } = openStream();
  await pass(50);
  expect(events[0]).toMatchObject({ at: 0, trouble: null, machines: { total: 0 } });
  expect(events.slice(1)).toEqual([{ at: 15_000 }, { at: 30_000 }, { at: 45_000 }]);
});

it('reports a database outage once, sends keepalives during it, and reports its end', async () => {
  const stream = openStream();
  await stream.pass(0);
  stream.isDatabaseUp = false;
  await stream.pass(50);
  stream.isDatabaseUp = true;
  await stream.pass(1);
  expect(stream.events.slice(1)).toEqual([
    { at: 1_000, trouble: expect.stringContaining('The database is unavailable') },
    { at: 16_000 },
    { at: 31_000 },
    { at: 46_000 },
    { at: 51_000, trouble: null },
  ]);
});

it('reports an outage in which the database can still be read', async () => {
  const { events, availability, pass } = openStream();
  await pass(0);
  availability.isAway = true;
  await pass(1);
  expect(events[1].trouble).toContain('The database is unavailable');
});
