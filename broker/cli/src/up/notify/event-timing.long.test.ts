/** The slower cases of `[notify] on`: what holds a notice back, and what repeats one. */
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { expect } from 'vitest';
import { cancelled, notices, submit, table, test } from '../../../tests/notified-owner.js';
import { eventually } from '../../../tests/owner.js';

test('the ends that an earlier release has stored as announced stay announced', async ({ owner }) => {
  await owner.up('');
  const [first, second] = await cancelled(owner, 1, 2);
  const key = `${first}@${(await owner.job(first)).endedAt}`;
  await owner.ok('stop', '--wait');
  owner.write('home/state/notify.json', JSON.stringify({ through: 1, later: [key] }));
  await owner.up(table(['failed']));
  await eventually(() => expect(notices(owner)).toEqual([`failed|${second}|unserved`]));
});

test('no later `on` announces the ends that were left out, also after a crash', async ({ owner }) => {
  const up = await owner.up(table(['failed'], 'burst = 1'));
  const [first] = await cancelled(owner, 1, 1);
  await eventually(() => expect(notices(owner)).toEqual([`failed|${first}|unserved`]));
  owner.remove('notices');

  // The burst is used up, so this failure waits, and the next start gets all the ends beside it again.
  const [waiting] = await cancelled(owner, 100, 1);
  owner.configure(table(['failed', 'cancelled'], 'burst = 1'));
  await owner.ok('reload');
  up.child.kill('SIGKILL');
  await up.ended;
  await owner.up(table(['failed', 'cancelled']));
  await eventually(() => expect(notices(owner)).toEqual([`failed|${waiting}|unserved`]));
  await cancelled(owner, 1);
  await eventually(() =>
    expect(notices(owner).slice(1)).toEqual([expect.stringMatching(/^cancelled\|\w+\|unserved$/)]),
  );
});

test('idle sums up all ends once, across restarts, and is not delayed by a job that waits for its start time', async ({
  owner,
  time,
}) => {
  const up = await owner.up(table(['failed', 'idle'], 'burst = 1'));
  await submit(owner, '--delay', '24h', '--', 'true');
  await owner.ok('pause');
  const held = await submit(owner, '--', 'true');
  const [failed] = await cancelled(owner, 40, 1);
  await eventually(() => expect(notices(owner)).toEqual([`failed|${failed}|unserved`]));
  up.child.kill('SIGKILL');
  await up.ended;

  await owner.up();
  await time.pass(35_000);
  await owner.ok('resume');
  await owner.ok('wait', held);
  await owner.ok('stop', '--wait');
  expect(notices(owner)).toHaveLength(1);

  await owner.up();
  await time.untilNotices(2);
  await time.pass(35_000);
  expect(notices(owner).slice(1)).toEqual([`idle|${failed}|42 jobs: 1 done, 1 failed, 40 cancelled`]);
});

test("a job that waits for another one, and a gateway's job between its ops, hold idle back", async ({
  owner,
  time,
}) => {
  await owner.up(table(['idle']));
  const later = await submit(owner, '--delay', '24h', '--', 'true');
  const dependent = await submit(owner, '--after', later, '--', 'true');
  await cancelled(owner, 1);
  await time.pass(35_000);
  const session = { sessionId: 'remote', task: 'unserved' };
  await owner.ask(async (client) => {
    await client.openSession({ ...session, labels: { jobId: 'theirs' } });
    await (await client.enqueue({ ...session, args: { op: 'readFile' } })).cancel();
    await client.attach(dependent).cancel();
  });
  await time.pass(35_000);
  expect(notices(owner)).toEqual([]);
  await owner.ask((client) => client.closeSession(session.sessionId));
  await time.untilNotices(1);
  expect(notices(owner)).toEqual([expect.stringMatching(/^idle\|\w+\|3 jobs: 3 cancelled$/)]);
});

test('a drain causes no unhealthy, although health fails', async ({ owner, time }) => {
  const up = await owner.up(table(['unhealthy']));
  await submit(owner, '--', 'sh', '-c', 'echo ran >> runs; until [ -e go ]; do sleep 0.5; done');
  await eventually(() => expect(owner.runs()).toEqual(['ran']));
  await owner.ok('stop', '--drain');
  owner.write(`home/state/${HOST_FILES.bridgeStatus}`, 'damaged');
  expect((await owner.status()).state).toBe('unhealthy');
  await time.pass(75_000);
  owner.write('go');
  expect((await up.ended).code).toBe(0);
  expect(notices(owner)).toEqual([]);
});

test('unhealthy comes again only after a healthy minute', async ({ owner, time }) => {
  await owner.up(`${table(['unhealthy'])}[[task]]\nname = "nothing"\ncommand = ["true"]\n`);
  const file = `home/state/${HOST_FILES.bridgeStatus}`;
  owner.write(file, 'damaged');
  await time.untilNotices(1);
  for (const [healthyMs, count] of [
    [10_000, 1],
    [75_000, 2],
  ]) {
    owner.remove(file);
    await time.pass(healthyMs);
    owner.write(file, 'damaged');
    await time.pass(75_000);
    await time.untilNotices(count);
    expect(notices(owner)).toHaveLength(count);
  }
});

test('a host on demand announces idle in real time, and follows a reload that adds the word', async ({ owner }) => {
  owner.configure(table(['done']));
  const first = await submit(owner, '--', 'true');
  await eventually(() => expect(notices(owner)).toEqual([`done|${first}|true`]));
  owner.configure(table(['idle', 'unhealthy']));
  await owner.ok('reload');
  const second = await submit(owner, '--', 'true');
  await eventually(() => expect(notices(owner).slice(1)).toEqual([`idle|${second}|1 job: 1 done`]));
  expect(Date.now() - Date.parse((await owner.job(second)).endedAt)).toBeGreaterThanOrEqual(30_000);
});
