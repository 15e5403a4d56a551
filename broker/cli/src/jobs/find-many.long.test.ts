/** `--find` in a queue that is longer than the totals of `jobs` read. */
import { join } from 'node:path';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const user = new User();
let client: BrokerClient | undefined;
afterAll(async () => {
  await client?.close();
  await user.leave();
}, 90_000);

it('lists, counts and cancels the matches behind thousands of other jobs', { timeout: 180_000 }, async () => {
  // It keeps the host running.
  await user.ok('submit', '--', 'sleep', '600');
  client = await BrokerClient.connect({ socketPath: join(user.dir, 'home/run/tay.sock'), onEvent: () => undefined });
  const job = { task: 'unserved', args: {}, timeoutMs: 600_000, delayMs: 3_600_000 };
  for (const n of [1, 2, 3]) await user.ok('submit', '--delay', '1000h', '--', 'echo', `rome/${n}.jpg`);
  await Promise.all(Array.from({ length: 2_600 }, (_, n) => client.enqueue({ ...job, name: `oslo/${n}.jpg` })));
  for (const state of [[], ['--waiting']])
    expect(await user.ok('jobs', '--find', 'rome/', '--limit', '2', ...state)).toMatch(
      /result\n.*rome\/3.*\n.*rome\/2.*\nOlder ones.*\n\n3 jobs: 3 waiting\.$/,
    );
  expect(await user.ok('cancel', '--find', 'rome/')).toBe('cancelled 3 jobs: 3 waiting, 0 running');
});
