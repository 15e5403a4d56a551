import { BrokerHome, Scope } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { BrokerClient } from './index.js';

const scope = new Scope();
const home = scope.use(new BrokerHome());
const options = { socketPath: home.socket, onEvent: () => undefined };
beforeAll(() => home.start());
afterAll(() => scope.close());

test('a malformed id fails only its own job, also when a restart of the broker renews all watches', async () => {
  const client = scope.use(await BrokerClient.connect(options));
  const job = await client.enqueue({ task: 'unserved', args: {} });
  const refusal = { code: 'not_found', message: expect.stringContaining('32 lower-case hex digits') };
  await expect(client.attach(job.jobId.slice(0, 8)).outcome).rejects.toMatchObject(refusal);
  for (const broker of home.running) await broker.kill();
  await expect.poll(() => client.isConnected).toBe(false);
  const malformed = ['1234abcd', '', '0'.repeat(32), 'A'.repeat(32), 'a'.repeat(9_000_000)].map((id) =>
    client.attach(id),
  );
  await home.start();
  for (const { outcome } of malformed) await expect(outcome).rejects.toMatchObject(refusal);
  await job.cancel();
  expect((await job.outcome).state).toBe('cancelled');
});
