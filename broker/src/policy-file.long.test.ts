/** The policy, the executors' sockets and the work gate, with a real broker. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RawPeer } from '@reelhost/conformance';
import { writeHostFile } from '@reelhost/daemon/host/host-files';
import { BrokerHome } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, test } from 'vitest';

let home: BrokerHome;
beforeEach(() => {
  home = new BrokerHome();
});
afterEach(() => home.close());

function policy(content: unknown): string[] {
  const path = join(home.directory, 'policy.json');
  writeFileSync(path, JSON.stringify(content), { mode: 0o600 });
  return ['--policy', path];
}

const submit = async (client, task, options = {}) =>
  (await client.request('enqueue', { task, args: {}, options: { timeout: 600, ...options }, watch: true })).job_id;
const job = async (client, id) => (await client.request('inspect', { what: 'job', id })).data;

test('a plain Tay executor is known by its socket, and its resource stays held over kill -9 of the broker', async () => {
  const socket = join(home.directory, 'old');
  const flags = [...policy({}), '--limit', 'resume_window_ms=1h'];
  const broker = await home.start(flags);
  const owner = await RawPeer.client(home.socket);
  policy({ resources: { gpu: 1 }, executors: { old: { socket, uses: ['gpu'] } } });
  await owner.request('reload_policy');
  const plain = await RawPeer.connect(socket);
  await plain.request('hello', { mode: 'worker', runtime_id: 'any', max_concurrency: 2 });
  await plain.request('register_tasks', { tasks: ['a'] });
  const holder = await submit(owner, 'a');
  await plain.execute();
  await owner.request('cancel', { job_id: holder });
  await broker.kill();
  await home.start(flags);
  const client = await RawPeer.client(home.socket);
  const worker = await RawPeer.worker(home.socket, ['b']);
  const waiter = await submit(client, 'b', { uses: ['gpu'] });
  expect((await job(client, waiter)).waiting).toMatchObject({ reason: 'resource', jobs: [holder] });
  await client.request('executor_exited', { name: 'old', reason: 'was killed by SIGKILL' });
  expect(await worker.take('execute')).toMatchObject({ job_id: waiter, uses: { gpu: 1 } });
  policy({});
  await client.request('reload_policy');
  expect(existsSync(socket)).toBe(false);
});

test('a wrong policy changes nothing, and is refused at a start', async () => {
  const broker = await home.start(policy({ resources: { gpu: 1 } }));
  const client = await RawPeer.client(home.socket);
  for (const [content, text] of [
    [[], 'must be an object'],
    [{ resource: {} }, 'unknown key'],
    [{ resources: { gpu: 0.5 } }, 'whole number'],
    [{ tasks: { t: { uses: ['gpu'] } } }, 'tasks.t: there is no resource gpu'],
    [{ executors: { e: { socket: home.socket } } }, 'must be in the same folder as'],
    [{ executors: { e: { socket: join(home.directory, 'policy.json') } } }, 'is not a socket'],
  ]) {
    policy(content);
    expect((await client.request('reload_policy')).error).toEqual({
      code: 'invalid_policy',
      message: expect.stringContaining(text),
    });
  }
  expect((await client.request('inspect', { what: 'resources' })).data.resources).toMatchObject([{ capacity: 1 }]);
  await broker.kill();
  expect(await home.spawn(policy([])).event('broker.refused', { timeoutMs: 15_000 })).toMatchObject({
    code: 'invalid_policy',
  });
});

test('the broker follows the pause file', async () => {
  await home.start();
  const client = await RawPeer.client(home.socket);
  const worker = await RawPeer.worker(home.socket, ['t']);
  writeHostFile(home.stateDir, 'bridgeControl', { paused: true });
  await client.request('reload_policy');
  const id = await submit(client, 't');
  expect((await job(client, id)).waiting.reason).toBe('paused');
  writeHostFile(home.stateDir, 'bridgeControl', { paused: false });
  expect((await worker.take('execute')).job_id).toBe(id);
});

test("an executor may be silent for as long as it has declared, and another's error names that setting", async () => {
  await home.start(['--limit', 'ping_interval_ms=200', '--limit', 'pong_timeout_ms=2000']);
  const client = await RawPeer.client(home.socket);
  const [kept, lost] = [await submit(client, 'a'), await submit(client, 'b')];
  const patient = await RawPeer.worker(home.socket, ['a'], { max_silence_ms: 600_000 });
  await patient.take('ping');
  await RawPeer.worker(home.socket, ['b'], { runtime_id: 'stt' });
  await expect
    .poll(async () => (await job(client, lost)).failure ?? '', { timeout: 25_000 })
    .toMatch(/^executor stt was silent for \d+ s.*max_silence_sec/);
  expect((await job(client, kept)).state).toBe('executing');
});
