/** `jobs`, `wait`, `cancel`, `retry` and `priority` with filters, on a real host. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '@reelhost/fixtures/harness';
import { BrokerClient, partsQueue } from '@reelhost/sdk';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const HOLD = `["sh", "-c", 'echo "$1" >> "$0.runs"; until test -e "$0"; do sleep 0.1; done', "{gate}", "{n}"]`;
const CONFIG = `
[[task]]
name = "hold"
command = ${HOLD}
outputs = []

[[task]]
name = "wide"
command = ${HOLD}
outputs = []
concurrency = 16
timeout_sec = 3000000
`;

let user: User;
let client: BrokerClient;
const records = (out) =>
  out
    .trim()
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));
const runs = (gate) =>
  existsSync(join(user.dir, `${gate}.runs`)) ? records(readFileSync(join(user.dir, `${gate}.runs`), 'utf8')) : [];
const began = (gate, jobs = 1) => until(() => runs(gate).length >= jobs, { timeoutMs: 90_000 });
const list = async (...flags) => JSON.parse(await user.ok('jobs', '--json', '--all', ...flags)).jobs;
const refusal = (text) => ({ code: 2, err: expect.stringContaining(text) });
const enqueue = async (task, args, more = {}) =>
  (await client.enqueue({ task, args, cwd: user.dir, timeoutMs: 600_000, ...more })).jobId;
const times = (number, make) => Promise.all(Array.from({ length: number }, (_, n) => make(n)));

beforeAll(async () => {
  user = new User(CONFIG);
  user.write('open');
  await user.ok('submit', 'wide', '{"gate":"open","n":0}', '--timeout', '40d', '--wait');
  client = await BrokerClient.connect({ socketPath: join(user.dir, 'home/run/tay.sock'), onEvent: () => undefined });
}, 90_000);
afterAll(async () => {
  await client?.close();
  await user.leave();
}, 90_000);

describe('filters', { timeout: 180_000 }, () => {
  it('cancel more than a page of jobs: none starts, no dependent fails, and foreign work stays', async () => {
    await times(16, (n) => enqueue('wide', { gate: 'sixteen', n }));
    await began('sixteen', 16);
    const first = await enqueue('hold', { gate: 'never', n: 0 });
    await began('never');
    await times(600, (n) => enqueue('hold', { gate: 'never', n }, n % 2 ? { after: [first] } : {}));
    await client.openSession({ sessionId: 's', task: 'remote', labels: { jobId: 'gateway-1' } });
    const foreign = [
      await enqueue('remote', {}, { sessionId: 's' }),
      await enqueue('reelhost.benchmark.run.v1', {}, { queue: 'bencher' }),
      await enqueue('remote', {}, { queue: partsQueue('f'.repeat(32)) }),
    ];
    expect(await list('--task', 'hold', '--waiting')).toHaveLength(600);
    expect(await user.run('cancel', '--task', 'wide', '--task', 'hodl')).toMatchObject(refusal('did you mean hold?'));
    expect(await user.run('retry', '--failed', '--task', 'hodl')).toMatchObject(refusal('did you mean hold?'));
    expect(await user.run('cancel', '--all')).toEqual({
      code: 0,
      out: 'cancelled 617 jobs: 600 waiting, 17 running\n',
      // The first line appears if the programs take over 2 s to end, as on a busy machine.
      err: expect.stringMatching(
        /^(waiting for .* to save and exit.*\n)?left out: 2 jobs of a gateway, of Bencher or in a session\n$/,
      ),
    });
    expect(runs('never')).toEqual([0]);
    expect(await list('--cancelled', '--task', 'hold,wide')).toHaveLength(617);
    for (const id of foreign) expect((await client.status(id)).state).toBe('available');
  });

  it('retry and list more than a thousand dependents', async () => {
    const root = await enqueue('chain', {});
    await times(1_100, () => enqueue('chain', {}, { after: [root] }));
    expect((await user.run('cancel', root)).err).toContain('1100 dependent jobs failed too');
    const { code, out, err } = await user.run('retry', '--task', 'chain', '--json');
    expect([code, err, records(out)[0].revived.length]).toEqual([0, 'queued 1101 jobs again\n', 1_100]);
    expect(records(await user.ok('cancel', '--task', 'chain', '--waiting', '--json'))).toHaveLength(1_101);
  });

  it('wait for the jobs of a task, also for later and retried ones, in an order that a restart keeps', async () => {
    const submit = (n, ...flags) => user.ok('submit', 'hold', JSON.stringify({ gate: 'order', n }), ...flags);
    const running = await submit(0);
    await began('order');
    const ids = [await submit(1, '--timeout', 'none'), await submit(2), await submit(3)];
    expect(await user.ok('priority', '-1', '--task', 'hold')).toBe('set priority -1 for 3 jobs');
    expect(await user.run('priority', '5', ids[2], running)).toMatchObject(refusal('it is already running'));
    const retried = await enqueue('hold', { gate: 'order', n: 5 }, { priority: -2 });
    await client.cancel(retried);
    await user.ok('restart', 'broker');
    const wait = user.start('wait', '--task', 'hold', '--task', 'remote');
    await wait.says('left out');
    await enqueue('hold', { gate: 'order', n: 4 });
    await client.retry(retried);
    user.write('order');
    const { code, out } = await wait.ended;
    expect([code, runs('order')]).toEqual([0, [0, 3, 4, 1, 2, 5]]);
    expect(records(out).map(({ state }) => state)).toEqual(Array(6).fill('done'));
  });

  it('work without a host, and refuse in the words of the command line', async () => {
    const job = ['submit', 'hold', '{"gate":"open","n":0}'];
    expect(await user.run(...job, '--priority', '2000000')).toMatchObject(refusal('reelhost: --priority must'));
    const id = await user.ok(...job, '--at', '2099-01-01T10:00Z');
    await client.close();
    await user.ok('stop', '--now', '--wait');
    const [{ ops }] = await list('--state', 'queued', '--task', 'hold');
    expect(ops).toMatchObject([{ id, waiting: { until: '2099-01-01T10:00:00.000Z' } }]);
    expect(await user.run('cancel', id, '--all')).toMatchObject(refusal('either ids of jobs or a filter'));
    expect(await user.run('cancel', '--failed')).toMatchObject(refusal('not failed ones'));
    expect(await user.ok('cancel', '--task', 'hold')).toBe('cancelled 1 job: 1 waiting, 0 running');
    expect(await user.run('wait', '--task', 'hold')).toMatchObject({ code: 0, err: 'no job to wait for\n' });
  });
});
