import { BrokerHome, Scope } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { BrokerClient, createExecutor, TaskError } from './index.js';

test('a final failure ends its dependent, and a retry revives it [sdk:control] [sdk:final]', async () => {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const home = scope.use(new BrokerHome());
  await home.start();
  const options = { socketPath: home.socket, onEvent: () => undefined };
  const client = scope.use(await BrokerClient.connect(options));
  const step = ({ isFlaky, isBuggy }, { attempt, cwd, timeoutMs }) => {
    if (isBuggy) throw new RangeError('bug');
    if (isFlaky && attempt === 1) throw new TaskError('no_file', 'not yet', { final: true });
    return timeoutMs > 2 ** 32 && cwd;
  };
  const executor = createExecutor({ ...options, tasks: { step } });
  scope.defer('executor', () => executor.stop());
  const job = { task: 'step', args: {} };
  const first = await client.enqueue({ ...job, args: { isFlaky: true }, retries: 2 });
  const terms = { after: [first.jobId], priority: 3, exclusive: true, cwd: '/clips' };
  const second = await client.enqueue({ ...job, ...terms, priority: 1, timeoutMs: Number.POSITIVE_INFINITY });
  await client.setPriority(second.jobId, 3);
  expect((await client.inspect('job', { id: second.jobId })).data).toMatchObject(terms);
  await executor.start();
  expect((await second.outcome).error.type).toBe('dependency_failed');
  expect((await client.retry(first.jobId)).revived).toEqual([second.jobId]);
  expect((await client.attach(second.jobId).outcome).result).toBe('/clips');

  await expect(client.enqueue({ ...job, uses: ['tpu'] })).rejects.toThrow('tpu');
  const buggy = await client.enqueue({ ...job, args: { isBuggy: true } });
  expect((await buggy.outcome).error.traceback).toContain('RangeError: bug');
  const { nextAt } = await client.schedule({ ...job, cron: '0 12 15 7 *', timezone: 'Europe/Berlin', priority: 1 });
  expect(new Date(nextAt).getUTCHours()).toBe(10);
});
