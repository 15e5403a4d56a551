/** Counts the requests of `retry` and `clean` for a chain of jobs whose times do not show their order. */
import { randomUUID } from 'node:crypto';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { Owner } from '../../tests/owner.js';
import { remove } from './remove.js';
import { retry } from './retry.js';

const JOBS = 60;
const owner = new Owner('[[task]]\nname = "link"\ncommand = ["sleep", "1000"]\n');
beforeAll(() => owner.up(), 120_000);
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});
afterAll(() => owner.leave(), 90_000);

/** The broker gives one time to all requests of a commit batch. The last job is cancelled first, so none fails with another. */
async function cancelledChain(): Promise<string[]> {
  const ids = Array.from({ length: JOBS }, () => randomUUID().replaceAll('-', ''));
  await owner.ask(async (client) => {
    const link = { task: 'link', args: {}, delayMs: 3_600_000 };
    await Promise.all(ids.map((id, at) => client.enqueue({ ...link, id, after: ids.slice(Math.max(0, at - 2), at) })));
    for (const id of ids.toReversed()) await client.cancel(id);
  });
  const times = (await jobsNow()).map((job) => job.created_at);
  expect(new Set(times).size).toBeLessThan(JOBS);
  vi.stubEnv('REELHOST_HOME', owner.env.REELHOST_HOME);
  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  return ids;
}

const jobsNow = () => owner.ask(async (client) => (await client.inspect('jobs', { limit: 500 })).data);

it('clean sends one request for each job of a chain', async () => {
  await cancelledChain();
  const requests = vi.spyOn(BrokerClient.prototype, 'remove');
  await remove([], { task: ['link'] });
  expect(await jobsNow()).toEqual([]);
  expect(requests).toHaveBeenCalledTimes(JOBS);
});

it('retry sends one request for each job of a chain', async () => {
  const ids = await cancelledChain();
  const requests = vi.spyOn(BrokerClient.prototype, 'retry');
  await retry([], { all: true });
  expect((await jobsNow()).map((job) => job.completed_at)).toEqual(ids.map(() => null));
  expect(requests).toHaveBeenCalledTimes(JOBS);
});
