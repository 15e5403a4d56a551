/** Far more than `max_unread_bytes` reaches a peer that reads, and a peer that does not read is cut off. */
import { RawPeer } from '@reelhost/conformance';
import { BrokerHome } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';

const TEXT = 'x'.repeat(1_000_000);
const JOBS = 16;

async function start(...limits: string[]) {
  const home = new BrokerHome();
  onTestFinished(() => home.close());
  const all = ['max_unread_bytes=8MiB', 'recent_jobs=0', ...limits];
  const broker = await home.start(all.flatMap((limit) => ['--limit', limit]));
  const closing = (peer: RawPeer): RawPeer => {
    onTestFinished(() => peer.close());
    return peer;
  };
  const connect = async () => closing(await RawPeer.client(home.socket));
  const serve = async (task = 't', hello = {}) =>
    closing(await RawPeer.worker(home.socket, [task], { runtime_id: task, max_concurrency: JOBS, ...hello }));
  const client = await connect();
  const enqueue = async (args = {}, count = JOBS, task = 't'): Promise<unknown[]> => {
    const ids = [];
    while (ids.length < count) ids.push((await client.request('enqueue', { task, args }))['job_id']);
    return ids;
  };
  const finish = async (): Promise<void> => {
    const worker = await serve();
    for (let n = 0; n < JOBS; n++) await worker.request('succeeded', { ...(await worker.execute()).ids, result: TEXT });
  };
  const stateOf = async (job_id: unknown) => (await client.request('status', { job_id }))['status'];
  return { broker, client, connect, serve, enqueue, finish, stateOf };
}

async function expectResults(peer: RawPeer, ids: unknown[]): Promise<void> {
  for (const id of ids) {
    const { job_id, result } = await peer.take('job_settled');
    expect([job_id, result === TEXT]).toEqual([id, true]);
  }
}

test.each([
  ['with the extension', {}, JOBS, TEXT],
  ['of plain Tay', { extensions: undefined, max_concurrency: 64 }, 64, TEXT.slice(0, 250_000)],
])('a backlog of large arguments fills all slots of an executor %s, in order', async (_, hello, count, text) => {
  const { enqueue, serve } = await start();
  const ids = await enqueue({ text }, count);
  const worker = await serve('t', hello);
  for (const id of ids) {
    const { job_id, args } = await worker.execute();
    expect([job_id, args.text === text]).toEqual([id, true]);
  }
});

test('a cancel waits behind one large order, and the jobs that are held back keep their queue positions', async () => {
  const { client, enqueue, serve, stateOf } = await start('queue_concurrency=3');
  const frozen = await serve();
  await serve('other');
  frozen.socket.pause();
  const ids = await enqueue({ text: TEXT }, 4);
  const [later] = await enqueue({}, 1, 'other');
  await client.request('cancel', { job_id: ids[0] });
  expect([await stateOf(ids[1]), await stateOf(later)]).toEqual(['available', 'available']);
  frozen.socket.resume();
  for (const type of ['execute', 'cancel_execution', 'execute'])
    expect((await frozen.take((message) => message.type !== 'ping')).type).toBe(type);
});

test('an executor that never reads leaves the backlog to another one', async () => {
  const { enqueue, serve } = await start();
  (await serve()).socket.pause();
  const other = await serve('t', { runtime_id: 'u', max_concurrency: 3 });
  const ids = await enqueue({ text: TEXT }, 4);
  for (const id of ids.slice(1, 4)) expect((await other.execute())['job_id']).toBe(id);
});

test('an executor that never reads is cut off', async () => {
  const { broker, enqueue, serve } = await start('frame_timeout_ms=5000');
  (await serve()).socket.pause();
  await enqueue({ text: TEXT }, 2);
  expect(await broker.event('peer.cut_off')).toMatchObject({ reason: 'slow_consumer' });
});

test('results reach a stalled watcher, a late one and pipelined requests, and `remove` gives their space back', async () => {
  const { client, connect, enqueue, finish } = await start();
  const ids = await enqueue();
  const stalled = await connect();
  await stalled.request('watch', { job_ids: ids });
  stalled.socket.pause();
  await finish();
  stalled.socket.resume();
  await expectResults(stalled, ids);
  await client.request('watch', { job_ids: ids });
  await expectResults(client, ids);
  const replies = await Promise.all(ids.map((job_id) => client.request('result', { job_id })));
  expect(replies.filter(({ result }) => result === TEXT).length).toBe(JOBS);
  for (const job_id of ids) await client.request('remove', { job_id });
  const journalBytes = async (): Promise<number> => {
    const { journal } = (await client.request('inspect', { what: 'stats' }))['data'];
    return journal.bytes + journal.wal_bytes;
  };
  await expect.poll(journalBytes, { timeout: 30_000 }).toBeLessThan(2_000_000);
});

test('a watcher that is behind can still cancel, and loses no outcome to `remove` or retention', async () => {
  const { broker, client, connect, enqueue, finish, stateOf } = await start('retain_mib=2');
  const ids = await enqueue();
  const [unserved] = await enqueue({}, 1, 'none');
  const stalled = await connect();
  await stalled.request('watch', { job_ids: [...ids, unserved] });
  stalled.socket.pause();
  await finish();
  expect(await broker.event('journal.evicted')).toMatchObject({ limit: 'retain_mib', jobs: 1 });
  stalled.send({ type: 'cancel', request_id: 'c', job_id: unserved });
  await expect.poll(() => stateOf(unserved), { timeout: 30_000 }).toBe('cancelled');
  expect((await client.request('remove', { job_id: ids[1] })).type).toBe('removed');
  stalled.socket.resume();
  await expectResults(stalled, ids.slice(0, 1));
  expect(await stalled.take('job_settled')).toMatchObject({ job_id: unserved, state: 'cancelled' });
  await expectResults(stalled, ids.slice(1));
});

test("`remove` keeps the outcomes that do not fit into a watcher's buffer, until it has read them", async () => {
  const { client, connect, enqueue, finish } = await start('frame_timeout_ms=600000');
  const ids = await enqueue();
  const stalled = await connect();
  await stalled.request('watch', { job_ids: ids });
  stalled.socket.pause();
  await finish();
  const removeAll = () => Promise.all(ids.map((job_id) => client.request('remove', { job_id })));
  const replies = await removeAll();
  stalled.socket.resume();
  await expectResults(stalled, ids);
  expect(JSON.stringify(replies.at(-1))).toContain('"reason":"needed"');
  expect((await removeAll()).filter(({ type }) => type !== 'removed')).toEqual([]);
});

test("`remove` keeps a script while the outcomes of its steps do not fit into a watcher's buffer", async () => {
  const { client, connect, serve, enqueue, finish } = await start('frame_timeout_ms=600000');
  const [job_id] = await enqueue({}, 1, 'script');
  const script = await serve('script');
  const run = await script.execute();
  const ids: unknown[] = [];
  while (ids.length < JOBS) {
    const options = { parent: job_id, step: `step-${ids.length}` };
    const reply = await script.request('enqueue', { task: 't', args: {}, options });
    expect(reply).toMatchObject({ type: 'enqueued' });
    ids.push(reply['job_id']);
  }
  const stalled = await connect();
  await stalled.request('watch', { job_ids: ids });
  stalled.socket.pause();
  await finish();
  await script.request('succeeded', { ...run.ids, result: null });
  const refusal = await client.request('remove', { job_id });
  stalled.socket.resume();
  await expectResults(stalled, ids);
  expect(refusal).toMatchObject({ error: { reason: 'needed' } });
  expect((await client.request('remove', { job_id })).type).toBe('removed');
});
