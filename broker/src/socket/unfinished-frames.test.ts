/**
 * A frame that was begun comes to its end in time, or its connection does: alone, and never because of the broker
 * itself.
 */

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { frame, RawPeer } from '@reelhost/conformance';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { BrokerHome, type DaemonProcess } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { DEFAULT_SETTINGS, type Engine } from '../core/index.js';
import { now } from '../entropy.js';
import { Intake } from '../intake.js';
import { SilenceWatch } from '../silence-watch.js';
import { Connection } from './connection.js';

let home: BrokerHome;
let broker: DaemonProcess;
let good: RawPeer;
beforeEach(async () => {
  home = new BrokerHome();
  broker = await home.start(['--limit', 'frame_timeout_ms=300', '--limit', 'hello_timeout_ms=900']);
  good = await RawPeer.client(home.socket);
});
afterEach(async () => {
  await good.close();
  await home.close();
});

/** Lets more than twice the time of a frame pass, by the broker's own clock: a silent connection is told so. */
async function passTime(): Promise<void> {
  const silent = await RawPeer.connect(home.socket);
  expect(await silent.take('error')).toMatchObject({ error: { code: 'hello_timeout' } });
  await silent.closed;
}

const heartbeat = (id: string): Buffer => frame(JSON.stringify({ version: 1, type: 'heartbeat', request_id: id }));

test('an unfinished frame ends its connection at the timeout, which only a complete frame resets', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'setInterval', 'clearInterval', 'performance'] });
  const settings = { ...DEFAULT_SETTINGS, frameTimeoutMs: 1000 };
  const log = createLog('broker', 'silent');
  const open = new Map<number, Connection>();
  const overdue: number[] = [];
  const peers = new Map([1, 2].map((id) => [id, { extension: false, mode: 'client' }]));
  const view = { peers, executions: { size: 0 }, repliedChars: 0 };
  const engine = { view, take: () => undefined } as unknown as Engine;
  const intake = new Intake(engine, settings, log);
  const take = (input: { readonly kind: string; readonly from?: number }): void => void overdue.push(input.from ?? 0);
  const watch = new SilenceWatch({ engine, settings, log, open, held: new Set(), take });
  const looks = setInterval(() => watch.check(), settings.frameTimeoutMs / 4);
  const connect = (id: number): ((bytes: Buffer) => void) => {
    const socket = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
    const connection = new Connection(id, socket as Socket, settings, () => undefined);
    open.set(id, connection);
    return (bytes) => {
      connection.reader.push(bytes);
      intake.take(connection, 0, now());
    };
  };
  const whole = heartbeat('h');
  const peer = connect(1);
  peer(whole.subarray(0, 5));
  vi.advanceTimersByTime(600);
  peer(whole.subarray(5, 9));
  vi.advanceTimersByTime(350);
  expect(overdue).toEqual([]);
  peer(Buffer.concat([whole.subarray(9), whole.subarray(0, 5)]));
  vi.advanceTimersByTime(990);
  expect(overdue).toEqual([]);
  vi.advanceTimersByTime(260);
  expect(overdue).toEqual([1]);
  open.delete(1);
  const calm = connect(2);
  calm(whole.subarray(0, 5));
  calm(whole.subarray(5));
  vi.advanceTimersByTime(5000);
  calm(whole.subarray(0, 5));
  vi.advanceTimersByTime(900);
  expect(overdue).toEqual([1]);
  clearInterval(looks);
  vi.useRealTimers();
});

test('a frame that arrives in small pieces is served if it is completed', async () => {
  const bytes = heartbeat('slow');
  for (let at = 0; at < bytes.length; at += 16) {
    await new Promise<void>((resolve) => good.socket.write(bytes.subarray(at, at + 16), () => resolve()));
  }
  expect((await good.take((message) => message.request_id === 'slow')).type).toBe('heartbeat_ok');
});

test.each([
  ['three bytes of a header', heartbeat('never').subarray(0, 3)],
  ['half a body', heartbeat('never').subarray(0, 20)],
])(
  '%s and then silence: that connection ends, what ran on it is interrupted, nobody else notices',
  async (_name, bytes) => {
    const worker = await RawPeer.worker(home.socket, ['t'], { extensions: [] });
    const idle = await RawPeer.worker(home.socket, ['other'], { runtime_id: 'idle' });
    const { job_id } = await good.request('enqueue', { task: 't', args: {}, options: { retries: 1 } });
    await worker.execute();
    worker.socket.write(bytes);
    expect(await worker.take('error')).toEqual({
      version: 1,
      type: 'error',
      error: { code: 'frame_timeout', message: 'a frame was begun and not completed in time' },
    });
    await worker.closed;
    expect(await broker.event('peer.frame_timeout')).toMatchObject({ bytes: bytes.length });
    expect(await good.request('status', { job_id })).toMatchObject({
      job: { state: 'retryable', errors: [{ code: 7 }] },
    });
    expect((await idle.request('heartbeat')).type).toBe('heartbeat_ok');
    await idle.close();
  },
);

test('the frame timeout runs neither between two frames nor while the broker itself has stopped reading', async () => {
  const slow = await RawPeer.client(home.socket, { runtime_id: 'slow' });
  const { job_id } = await good.request('enqueue', { task: 'none', args: { text: 'x'.repeat(250_000) } });
  slow.socket.pause();
  const ask = (id: string): Buffer => frame(JSON.stringify({ version: 1, type: 'status', request_id: id, job_id }));
  // Answers that are not read until nothing more is read from their reader, in the middle of a frame.
  slow.socket.write(Buffer.concat(['a', 'b', 'c', 'd'].map(ask)));
  for (let n = 0; n < 3; n++) await good.request('heartbeat');
  slow.socket.write(Buffer.concat([...['e', 'f', 'g', 'h'].map(ask), heartbeat('late').subarray(0, 10)]));
  await passTime();
  expect(broker.events.map(({ event }) => event)).not.toContain('peer.frame_timeout');
  slow.socket.resume();
  slow.socket.write(heartbeat('late').subarray(10));
  expect((await slow.take((message) => message.request_id === 'late')).type).toBe('heartbeat_ok');
  expect((await good.request('heartbeat')).type).toBe('heartbeat_ok');
  await slow.close();
});
