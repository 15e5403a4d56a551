/** What all connections leave in the broker's memory together is bounded: who is stuck pays for it, and nobody else. */

import { frame, RawPeer } from '@reelhost/conformance';
import { BrokerHome, type DaemonProcess } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, expect, test } from 'vitest';

const MIB = 1_048_576;
const HUNG_MS = 120_000;
const home = new BrokerHome();
let broker: DaemonProcess;
let good: RawPeer;

beforeAll(async () => {
  // Only the bound may end an unfinished frame, however long the flood takes.
  broker = await home.start(['--limit', 'max_unread_total_bytes=32MiB', '--limit', 'frame_timeout_ms=3600000']);
  good = await RawPeer.client(home.socket);
});
afterAll(async () => {
  await good.close();
  await home.close();
});

const peers = (count: number): Promise<RawPeer[]> =>
  Promise.all(Array.from({ length: count }, (_, n) => RawPeer.client(home.socket, { runtime_id: `mad-${n}` })));

/** All but the end of a frame of so many bytes; resolves when the broker has taken it, or the connection has ended. */
function begin(peer: RawPeer, bytes: number): Promise<void> {
  const part = Buffer.alloc(bytes, ' ');
  part.writeUInt32BE(bytes + 1, 0);
  return new Promise((resolve) => {
    peer.socket.write(part, () => resolve());
    peer.socket.once('close', () => resolve());
  });
}

const enqueue = (bytes: number): ReturnType<RawPeer['request']> =>
  good.request('enqueue', { task: 'none', args: { text: 'x'.repeat(bytes) } }, undefined, HUNG_MS);

/** Whether the broker still answers it; it must not be in the middle of a frame. */
const answers = async (peer: RawPeer): Promise<boolean> =>
  (await peer.request('heartbeat', {}, undefined, HUNG_MS)).type === 'heartbeat_ok';

test("too many unfinished frames end the oldest large ones' connections, and requests are still served", async () => {
  const before = broker.residentBytes;
  const little = await RawPeer.client(home.socket, { runtime_id: 'little' });
  const late = frame(JSON.stringify({ version: 1, type: 'heartbeat', request_id: 'late' }));
  little.socket.write(late.subarray(0, 9));
  const mad = await peers(40);
  let largest = 0;
  // These frames never end, so a request that waited for one would get no answer.
  for (const [n, peer] of mad.entries()) {
    // No large request meets the last four frames, which leave it no room.
    const [, answer] = await Promise.all([begin(peer, 7 * MIB), enqueue(n % 8 === 3 ? 4 * MIB : 10)]);
    expect(answer.type).toBe('enqueued');
    largest = Math.max(largest, broker.residentBytes);
  }
  // 32 MiB hold four of these frames.
  for (const peer of mad.slice(0, -4)) {
    expect(await peer.take('error')).toMatchObject({ error: { code: 'buffer_limit' } });
    await peer.closed;
  }
  for (const peer of mad.slice(-4)) expect(peer.inbox).toEqual([]);
  little.socket.write(late.subarray(9));
  expect((await little.take((message) => message.request_id === 'late')).type).toBe('heartbeat_ok');
  expect(largest - before).toBeLessThan(250 * MIB);
  for (const peer of [...mad, little]) await peer.close();
});

test('if many peers leave replies unread, some are disconnected, and the others can read all of theirs', async () => {
  const before = broker.residentBytes;
  const { job_id } = await enqueue(4 * MIB);
  const deaf = await peers(20);
  for (const peer of deaf) {
    peer.socket.pause();
    peer.send({ version: 1, type: 'status', request_id: 'deaf', job_id });
    expect(await answers(good)).toBe(true);
  }
  expect(await broker.event('peer.cut_off')).toMatchObject({ reason: 'unread_total' });
  expect(broker.residentBytes - before).toBeLessThan(250 * MIB);
  let served = 0;
  for (const peer of deaf) {
    peer.socket.resume();
    const answer = peer
      .take((message) => message.request_id === 'deaf', HUNG_MS)
      .then(
        () => true,
        () => false,
      );
    if (await answer) served++;
  }
  // 32 MiB hold seven of these answers.
  expect(served).toBeGreaterThanOrEqual(6);
  expect(served).toBeLessThan(20);
  for (const peer of deaf) await peer.close();
});
