/** `--find` in the commands that filter jobs, on a real host. */
import { join } from 'node:path';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const LATER = ['--delay', '1000h'];

let user: User;
let client: BrokerClient;
const list = async (...flags: string[]) => JSON.parse(await user.ok('jobs', '--json', ...flags)).jobs;
const names = async (...flags: string[]) => (await list(...flags)).map(({ name, what }) => name ?? what).sort();
const enqueue = async (name: string, more = {}) =>
  (await client.enqueue({ task: 'unserved', args: {}, name, timeoutMs: 600_000, ...more })).jobId;

beforeAll(async () => {
  user = new User();
  await user.ok('submit', ...LATER, '--env', 'SEED=secret', '--', 'echo', 'x'.repeat(3_000), 'the-end');
  // It keeps the host running.
  await user.ok('submit', '--', 'sleep', '600');
  client = await BrokerClient.connect({ socketPath: join(user.dir, 'home/run/tay.sock'), onEvent: () => undefined });
}, 90_000);
afterAll(async () => {
  await client?.close();
  await user.leave();
}, 90_000);

describe('--find', { timeout: 180_000 }, () => {
  it('searches the whole name that `jobs` shows, in any case and composition, and nothing else', async () => {
    const id = await enqueue('Zu\u0308rich/ΟΔΟΣΑ.jpg');
    await enqueue('Zurich');
    await client.openSession({ sessionId: 's', task: 'remote', labels: { jobId: 'g-1', name: 'Talk', org: 'acme' } });
    await client.enqueue({ task: 'remote', args: {}, sessionId: 's', timeoutMs: 600_000 });
    expect(await list('--find', 'Z\u00dcRICH/οδος')).toMatchObject([{ id }]);
    expect(await names('--find', 'zu')).toEqual(['Zurich']);
    expect(await names('--find', 'x the-end', '--waiting')).toEqual([expect.stringMatching(/^echo x+ the-end$/)]);
    expect(await list('--find', 'seed=')).toHaveLength(1);
    expect(await names('--find', '[gateway] talk (acme)')).toEqual(['Talk']);
    for (const text of [id.slice(0, 8), 'secret', 'unserved', '.*'])
      expect(await user.ok('jobs', '--find', text)).toBe('no job matches');
    expect((await user.run('cancel', '--find', 'talk')).err).toMatch(/^no waiting .*\nleft out: 1 job of a gateway/);
  });

  it('refuses a blank text, a second text and ids, and then cancels nothing', async () => {
    const refusals = [
      [['--find', ''], "a part of a job's name"],
      [['--find', ' \t\u200b'], "a part of a job's name"],
      [['--find', 'sleep', '--find', 'echo'], 'only once'],
      [['--find', 'sleep', 'abcd'], 'either ids of jobs or a filter'],
    ] as const;
    for (const [words, text] of refusals)
      expect(await user.run('cancel', ...words)).toMatchObject({ code: 2, err: expect.stringContaining(text) });
    expect(await list('--cancelled')).toEqual([]);
  });

  it('applies before the limit and to the totals', async () => {
    for (const n of [1, 2, 3]) await user.ok('submit', ...LATER, '--', 'echo', `rome/${n}.jpg`);
    await Promise.all(Array.from({ length: 10 }, (_, n) => enqueue(`oslo/${n}.jpg`, { delayMs: 3_600_000 })));
    for (const state of [[], ['--waiting']])
      expect(await user.ok('jobs', '--find', 'rome/', '--limit', '2', ...state)).toMatch(
        /result\n.*rome\/3.*\n.*rome\/2.*\nOlder ones.*\n\n3 jobs: 3 waiting\.$/,
      );
    expect(await user.ok('priority', '5', '--find', 'rome/')).toBe('set priority 5 for 3 jobs');
    expect((await list('--find', '/1.jpg')).map(({ priority }) => priority)).toEqual([undefined, 5]);
    expect(await user.ok('cancel', '--find', 'rome/')).toBe('cancelled 3 jobs: 3 waiting, 0 running');
    expect((await user.run('retry', '--find', 'rome/2')).err).toBe('queued 1 job again\n');
    expect(await names('--cancelled')).toEqual(['echo rome/1.jpg', 'echo rome/3.jpg']);
  });

  it('lets `wait` notice only the failures that match', async () => {
    const hold = ['sh', '-c', 'until test -e go; do sleep 0.1; done'];
    await user.ok('cancel', '--find', 'sleep 600');
    await user.ok('submit', '--name', 'paris/1 lyon/1', '--', ...hold);
    // The notice about these sessions shows that a wait has begun.
    await client.openSession({ sessionId: 't', task: 'remote', labels: { jobId: 'g-2', name: 'paris/ lyon/' } });
    await client.enqueue({ task: 'remote', args: {}, sessionId: 't', timeoutMs: 600_000 });
    const waits = ['paris/', 'lyon/'].map((text) => user.start('wait', '--find', text));
    await Promise.all(waits.map((wait) => wait.says('left out')));
    await client.cancel(await enqueue('lyon/2'));
    user.write('go');
    expect(await Promise.all(waits.map(async ({ ended }) => (await ended).code))).toEqual([0, 1]);
  });

  it("does not let `remove` take a program's jobs, unless `--task` names them", async () => {
    await client.cancel(await enqueue('bern/1'));
    await user.run('submit', '--wait', '--name', 'bern/2', '--', 'sh', '-c', 'echo basel >&2; exit 1');
    expect(await names('--failed', '--find', 'bern/')).toEqual(['bern/2']);
    expect(await names('--failed', '--find', 'basel')).toEqual([]);
    expect(await user.run('remove', '--find', 'bern/')).toMatchObject({
      out: 'removed 1 job\n',
      err: expect.stringContaining('left out: 1 job of a program'),
    });
    expect(await names('--find', 'bern/')).toEqual(['bern/1']);
    expect(await user.ok('clean', '--find', 'bern/', '--task', 'unserved')).toBe('removed 1 job');
  });
});
