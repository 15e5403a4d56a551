/** The deprecated wrappers return what they did when they were released. */
import { expect, test } from 'vitest';
import { freeSlotsOfIdle, idleHeartbeatAnswer } from './idle-heartbeat.js';
import { writeOutbound } from './outbound.js';

const ID = '5f7c1d52-8a3e-4d0b-9c61-0e2f4a6b8c1d';
const beat = (id: string, freeSlots: unknown, running = '[]'): string =>
  `{"v":1,"type":"heartbeat","id":${JSON.stringify(id)},"payload":{"freeSlots":${freeSlots},"running":${running}}}`;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test('our runners write what it reads', () => {
  const payload = { freeSlots: 12, running: [] };
  const written = writeOutbound({ type: 'heartbeat', id: ID, payload }, 'runnerToGateway');
  expect(written.ok && freeSlotsOfIdle(bytes(written.text))).toBe(12);
  expect(freeSlotsOfIdle(bytes(beat(ID, 0)))).toBe(0);
});

test('a runner with jobs, or another message, is none of its business', () => {
  const others = [beat(ID, 1, '[{"jobId":"j","leaseEpoch":1}]'), beat(ID, 1).replace('heartbeat', 'ready'), '', '{}'];
  for (const text of others) expect(freeSlotsOfIdle(bytes(text))).toBeUndefined();
});

test('the answer is written as any other message', () => {
  expect(idleHeartbeatAnswer(ID, new Date(0))).toBe(
    `{"v":1,"type":"heartbeat","id":"${ID}","payload":{"serverTime":"1970-01-01T00:00:00.000Z","leases":[]}}`,
  );
});
