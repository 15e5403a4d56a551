/** Large requests, and replies that name another job. */
import { join } from 'node:path';
import { ScriptedBroker } from '@reelhost/conformance';
import { Scope } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished, vi } from 'vitest';
import { BrokerClient, submissionJobId } from './index.js';

const LARGE = { data: 'a'.repeat(2_000_000) };
const id = (digit: number): string => String(digit).repeat(32);
const about = (jobId: string) => ({ job_id: jobId, job: { id: jobId } });
const codeOf = (request: Promise<unknown>) =>
  request.then(
    () => 'served',
    (error) => error.code,
  );

async function connect(extension = true) {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const broker = scope.use(await ScriptedBroker.listen(join(await scope.tempDir('sdk'), 's')));
  const connecting = BrokerClient.connect({ socketPath: broker.path, connectTimeoutMs: 60_000 });
  const peer = await broker.peer(0);
  await peer.greet({ extension });
  const client = scope.use(await connecting);
  const enqueueLarge = (digit: number) => codeOf(client.enqueue({ task: 't', args: LARGE, id: id(digit) }));
  return { client, peer, enqueueLarge };
}

it.each([
  [true, 8_388_608],
  [false, 1_048_576],
])('fails only the request whose bytes exceed a frame (extension: %s) [sdk:oversized]', async (extension, limit) => {
  const { client, peer } = await connect(extension);
  const large = client.enqueue({ task: 't', args: { data: 'ä'.repeat(limit / 2) } });
  const small = client.enqueue({ task: 't', args: {}, id: id(1) });
  await expect(large).rejects.toMatchObject({ code: 'frame_too_large', message: expect.stringContaining(`${limit}`) });
  peer.reply(await peer.take('enqueue'), 'enqueued', about(id(1)));
  expect((await small).jobId).toBe(id(1));
});

it.each([
  ['a new job', true, {}, id(2), 'protocol_violation'],
  ['a job at Tay', false, { id: id(1) }, id(2), 'protocol_violation'],
  ['a submission', true, { submissionId: 'a' }, id(2), 'protocol_violation'],
  ['a repeated submission', true, { submissionId: 'a' }, submissionJobId('a'), 'served'],
  ['a submission at Tay', false, { submissionId: 'a' }, id(2), 'served'],
  ['a replayed step', true, { parent: id(1), step: 's' }, id(2), 'served'],
])('checks the id in the reply for %s [sdk:own-reply]', async (_name, extension, options, named, code) => {
  const { client, peer } = await connect(extension);
  const end = codeOf(client.enqueue({ task: 't', args: {}, ...options }));
  peer.reply(await peer.take('enqueue'), 'enqueued', about(named));
  expect(await end).toBe(code);
});

it('does not take an outcome from a status reply about another job', async () => {
  const { client, peer } = await connect(false);
  const end = codeOf(client.attach(id(1)).outcome);
  peer.reply(await peer.take('status'), 'status', { job: { id: id(2), state: 'completed' } });
  expect(await end).toBe('protocol_violation');
});

it('gives a handle that works as a copy and through a proxy', async () => {
  const job = (await connect()).client.attach(id(1));
  void codeOf(job.outcome);
  for (const other of [{ ...job }, new Proxy(job, {}), Object.create(job)]) expect(other.outcome).toBe(job.outcome);
});

it('lets a cancel overtake large requests but not its own job, and sends the rest at close', async () => {
  const { client, peer, enqueueLarge } = await connect();
  for (const digit of [1, 2, 3]) void enqueueLarge(digit);
  await Promise.resolve();
  for (const digit of [3, 9]) void codeOf(client.cancel(id(digit)));
  await client.close();
  await peer.closed;
  const order = peer.received.slice(1).map(({ type, job_id, options }) => `${type} ${(job_id ?? options.id)[0]}`);
  expect(order).toEqual(['enqueue 1', 'cancel 9', 'enqueue 2', 'enqueue 3', 'cancel 3']);
});

it('times a backlog out only when the broker has stopped reading', async () => {
  const { peer, enqueueLarge } = await connect();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const ends = [1, 2, 3, 4, 5, 6].map(enqueueLarge);
  for (const digit of [1, 2]) {
    vi.advanceTimersByTime(20_000);
    peer.reply(await peer.take('enqueue'), 'enqueued', about(id(digit)));
    peer.socket.pause();
    expect(await ends[digit - 1]).toBe('served');
    peer.socket.resume();
  }
  vi.advanceTimersByTime(30_000);
  expect(await Promise.all(ends.slice(2))).toEqual(Array(4).fill('request_timeout'));
});
