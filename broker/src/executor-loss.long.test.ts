import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { RawPeer } from '@reelhost/conformance';
import { BrokerHome } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, test } from 'vitest';

let home: BrokerHome;
beforeEach(() => {
  home = new BrokerHome();
});
afterEach(async () => {
  await home.close();
});

test('an executor that is killed loses its op within a second', async () => {
  await home.start();
  const holder = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)']);
  const worker = await RawPeer.worker(home.socket, ['t'], { pid: holder.pid, runtime_id: 'w', max_concurrency: 2 });
  const client = await RawPeer.client(home.socket);
  await client.request('enqueue', { task: 't', args: {}, watch: true });
  await worker.execute();
  await worker.close();
  const before = performance.now();
  holder.kill('SIGKILL');
  await once(holder, 'close');
  expect(await client.take('job_settled')).toMatchObject({ error: { type: 'executor_lost', retryable: true } });
  expect(performance.now() - before).toBeLessThan(1000);
  await client.close();
});
