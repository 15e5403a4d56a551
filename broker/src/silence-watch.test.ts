/** Executors that are connected and do not answer, and programs that take all places or the whole registry. */

import { type Message, RawPeer } from '@reelhost/conformance';
import { BrokerHome } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { CoreBench } from '../tests/core-bench.js';

let home: BrokerHome;
beforeEach(() => {
  home = new BrokerHome();
});
afterEach(() => home.close());

test('an executor that does not answer a ping loses its job and gets no other; it works again when it answers', async () => {
  await home.start(['--limit', 'ping_interval_ms=200', '--limit', 'pong_timeout_ms=400']);
  const client = await RawPeer.client(home.socket);
  const plain = await RawPeer.connect(home.socket);
  await plain.request('hello', { mode: 'worker', runtime_id: 'plain', max_concurrency: 1 });
  const worker = await RawPeer.worker(home.socket, ['t'], { pid: process.pid });
  const { job_id } = await client.request('enqueue', { task: 't', args: {}, watch: true });
  const { ids } = await worker.execute();
  const ping = await worker.take('ping');
  expect(await client.take('job_settled')).toMatchObject({ job_id, error: { type: 'executor_lost', retryable: true } });
  expect((await worker.take('cancel_execution'))['execution_id']).toBe(ids.execution_id);
  const runtimes = async (): Promise<Message[]> =>
    (await client.request('inspect', { what: 'runtimes' }))['data'] as Message[];
  expect(await runtimes()).toMatchObject([{ runtime_id: 'plain', silent_ms: null }, { pid: process.pid }]);
  expect((await runtimes())[1]?.['silent_ms']).toBeGreaterThanOrEqual(400);
  const waiting = await client.request('enqueue', { task: 't', args: {} });
  expect((await client.request('status', { job_id: waiting['job_id'] }))['status']).toBe('available');
  await worker.request('pong', { ping_id: ping['ping_id'] });
  expect((await worker.request('failed', { ...ids, error: { message: 'stopped' } })).type).toBe('accepted');
  expect((await worker.take('execute'))['job_id']).toBe(waiting['job_id']);
  expect(plain.inbox).toEqual([]);
  for (const peer of [client, plain, worker]) await peer.close();
});

test('a program that leaks connections loses its own, so that other programs can connect and stay', async () => {
  await home.start(['--max-connections', '32']);
  const bridge = await RawPeer.client(home.socket, { runtime_id: 'bridge' });
  const leaked: RawPeer[] = [];
  for (let n = 0; n < 31; n++) leaked.push(await RawPeer.worker(home.socket, ['leak'], { runtime_id: 'leaky' }));
  const status = await RawPeer.client(home.socket, { runtime_id: 'status' });
  const executor = await RawPeer.worker(home.socket, ['t'], { runtime_id: 'ffmpeg' });
  for (const peer of [bridge, status, executor]) expect((await peer.request('heartbeat')).type).toBe('heartbeat_ok');
  await leaked[0]?.closed;
  for (const peer of [bridge, status, executor, ...leaked]) await peer.close();
});

test('connections that nobody uses do not push out an executor, whatever names they have', () => {
  const bench = new CoreBench({ maxConnections: 16 });
  const executor = bench.worker(['t'], { runtime_id: 'ffmpeg' });
  const watcher = bench.client({ runtime_id: 'bridge' });
  bench.request(watcher, 'watch_registry');
  bench.pass(60_000);
  for (let n = 0; n < 32; n++) bench.connect({ mode: 'worker', runtime_id: `leaky-${n}`, max_concurrency: 1 });
  for (const peer of [executor, watcher]) expect(bench.has(peer, 'error')).toBe(false);
  expect(bench.events).toContainEqual(expect.objectContaining({ event: 'peer.refused' }));
});

test('an executor that declares too much is the one whose tasks are left out, and a watcher may ask for some tasks only', () => {
  const bench = new CoreBench();
  const big = 'x'.repeat(16_000);
  const many = Array.from({ length: 200 }, (_, n) => `fill.${n}`);
  const declarations = Object.fromEntries(many.map((task) => [task, { attributes: { big } }]));
  bench.worker(many, { runtime_id: 'greedy' }, declarations);
  bench.worker(['media.v1', 'other.v1'], { runtime_id: 'modest' });
  const tasksOf = (reply: Record<string, unknown>): unknown =>
    (reply['runtimes'] as { tasks: object }[]).map(({ tasks }) => Object.keys(tasks));
  const client = bench.client();
  expect(tasksOf(bench.request(client, 'watch_registry'))).toEqual([[], ['media.v1', 'other.v1']]);
  expect(tasksOf(bench.request(client, 'watch_registry', { task_prefix: 'media.' }))).toEqual([[], ['media.v1']]);
});
