/** Tests the SDK against the replies and limits of Tay's own engine, which are in the corpus. */
import { join } from 'node:path';
import { ScriptedBroker, tayMessages } from '@reelhost/conformance';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { BrokerClient, createExecutor } from './index.js';

const JOB = '9b120abf30861b8423b982580ee5216b';
const TAY = tayMessages();

let scope = new Scope();
afterEach(async () => {
  await scope.close();
  scope = new Scope();
});

async function listen() {
  return scope.use(await ScriptedBroker.listen(join(await scope.tempDir('tay'), 's')));
}

/** A client whose requests get these messages of the corpus as replies, in order. */
async function clientOf(...replies: string[]) {
  const broker = await listen();
  const play = async () => {
    const peer = await broker.peer(0);
    for (const name of ['hello_ok', ...replies]) {
      const { request_id } = await peer.take(() => true);
      peer.send({ ...JSON.parse(TAY.get(name)), request_id });
    }
  };
  void play();
  return scope.use(await BrokerClient.connect({ socketPath: broker.path }));
}

/** A value with this many levels, of which the leaf is one. */
const nested = (levels: number) => (levels === 1 ? 0 : { a: nested(levels - 1) });

it('unlimited attempts are the largest number', async () => {
  const client = await clientOf('status.infinity', 'cancelled.infinity');
  expect(await client.status(JOB)).toMatchObject({ state: 'retryable', attempt: 2, maxAttempts: 65_535 });
  expect(await client.cancel(JOB)).toMatchObject({ job: { state: 'cancelled', maxAttempts: 65_535 } });
});

it('an interval has the default time zone', async () => {
  const client = await clientOf('scheduled.every', 'schedule_cancelled.every');
  expect(await client.schedule({ task: 't', everyMs: 60_000 })).toMatchObject({ kind: 'every', timezone: '+00' });
  expect(await client.cancelSchedule('heartbeat')).toMatchObject({ timezone: '+00', cancelledAt: 1_767_225_601_000 });
});

it('a failure without its error has a message', async () => {
  const client = await clientOf('enqueued.volatile', 'status.discarded', 'error.task_failed');
  const job = await client.enqueue({ task: 't', args: {}, id: JOB });
  const error = { type: 'task_failed', message: 'the job was discarded' };
  expect(await job.outcome).toMatchObject({ state: 'discarded', error });
});

it('a missing result is neither null nor a failure of the job', async () => {
  const client = await clientOf('status.completed', 'error.result_missing');
  await expect(client.attach(JOB).outcome).rejects.toMatchObject({ code: 'result_missing' });
});

it('a request beyond the limits is not sent, and one at the limit is', async () => {
  const client = await clientOf('error.capacity');
  const enqueue = (args) => client.enqueue({ task: 't', args });
  await expect(enqueue(nested(32))).rejects.toMatchObject({ code: 'value_limit' });
  await expect(enqueue({ a: Array(12_000).fill(0) })).rejects.toMatchObject({ code: 'value_limit' });
  await expect(enqueue(nested(31))).rejects.toMatchObject({ code: 'capacity', details: { reason: 'client_slots' } });
});

it('a result beyond the limits fails its job, and an unknown execution keeps the connection', async () => {
  const broker = await listen();
  const results = [nested(31), nested(32), Array(12_000).fill(0)];
  const executor = createExecutor({ socketPath: broker.path, tasks: { t: ({ at }) => results[at] } });
  scope.use({ close: () => executor.stop({ graceMs: 0 }) });
  void executor.start();
  const peer = await broker.peer(0);
  await peer.welcome({ extension: false });
  const ends = [];
  for (const at of results.keys()) {
    const ids = { reservation_id: `r${at}`, execution_id: `e${at}`, job_id: JOB };
    peer.push('execute', { ...ids, task: 't', args: { at }, timeout_ms: 30_000 });
    const report = await peer.take(({ type }) => type === 'succeeded' || type === 'failed');
    peer.send({ ...JSON.parse(TAY.get('error.unknown_execution')), request_id: report.request_id });
    ends.push(report.error?.type ?? report.type);
  }
  expect([ends, broker.connections]).toEqual([['succeeded', 'result_invalid', 'result_invalid'], 1]);
});
