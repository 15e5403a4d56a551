import { setTimeout as delay } from 'node:timers/promises';
import { BrokerHome, Scope } from '@reelhost/fixtures/harness';
import { afterAll, expect, test } from 'vitest';
import { Deferred } from './deferred.js';
import { BrokerClient, createExecutor, type Executor, type JobHandle } from './index.js';

const scope = new Scope();
const home = scope.use(new BrokerHome());
const options = { socketPath: home.socket, onEvent: () => undefined };
afterAll(() => scope.close());

/** Starts a broker, and leaves an executor with a result for it after killing it. */
async function withUndeliveredResult(task: string): Promise<{ executor: Executor; job: JobHandle }> {
  await home.start();
  const [started, result] = [new Deferred<void>(), new Deferred<string>()];
  const handler = (): Promise<string> => {
    started.resolve();
    return result.promise;
  };
  const executor = createExecutor({ ...options, tasks: { [task]: handler } });
  scope.defer('executor', () => executor.stop({ graceMs: 0 }));
  await executor.start();
  const job = await scope.use(await BrokerClient.connect(options)).enqueue({ task, args: {} });
  await started.promise;
  for (const broker of home.running) await broker.kill();
  result.resolve('done');
  return { executor, job };
}

test('without a broker, a stop ends with its grace period or with a second request', async () => {
  const { executor: brief } = await withUndeliveredResult('brief');
  await brief.stop({ graceMs: 50 });
  const { executor: forced } = await withUndeliveredResult('forced');
  await Promise.all([forced.stop({ graceMs: 3_600_000 }), forced.stop({ graceMs: 0 })]);
  expect([brief.state, forced.state]).toEqual(['stopped', 'stopped']);
}, 60_000);

test('a stopping executor keeps a result for a broker that returns within the grace period', async () => {
  const { executor, job } = await withUndeliveredResult('patient');
  const stopped = executor.stop({ graceMs: 3_600_000 });
  await delay(1_500);
  await home.start();
  await stopped;
  expect(await job.outcome).toMatchObject({ state: 'completed', result: 'done' });
}, 60_000);
