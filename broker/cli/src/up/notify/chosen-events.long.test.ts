/** `[notify] on`, `idle` and `unhealthy` on real hosts. */
import { expect } from 'vitest';
import { cancelled, notices, submit, table, test } from '../../../tests/notified-owner.js';
import { eventually } from '../../../tests/owner.js';

test('failures keep their names beside many ends that are left out, which no later `on` announces', async ({
  owner,
}) => {
  const up = await owner.up(table(['failed']));
  const failed = await cancelled(owner, 100, 5);
  const expected = failed.map((id) => `failed|${id}|unserved`).sort();
  await eventually(() => expect(notices(owner).sort()).toEqual(expected));
  owner.remove('notices');

  // The burst is used up, so this failure waits, and the next start gets all the ends beside it again.
  const [waiting] = await cancelled(owner, 100, 1);
  owner.configure(table(['failed', 'cancelled']));
  await owner.ok('reload');
  up.child.kill('SIGKILL');
  await up.ended;
  await owner.up();
  await eventually(() => expect(notices(owner)).toEqual([`failed|${waiting}|unserved`]));
  await cancelled(owner, 1);
  await eventually(() =>
    expect(notices(owner).slice(1)).toEqual([expect.stringMatching(/^cancelled\|\w+\|unserved$/)]),
  );
});

test('idle sums up all ends once, across restarts, and only a start time does not hold it back', async ({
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

test('unhealthy comes once, after a minute, and names the crashed executor first', async ({ owner, time }) => {
  const crashing = '[[executor]]\nname = "stt"\ncommand = ["sh", "-c", "echo no model >&2; exit 1"]\n';
  await owner.up(`${table(['unhealthy'])}[restart]\nmax_deaths = 1\n${crashing}`);
  await time.pass(20_000);
  expect(notices(owner)).toEqual([]);
  await time.untilNotices(1);
  await time.pass(15_000);
  expect(notices(owner)).toEqual([
    expect.stringMatching(/^unhealthy\|host\|executor stt .*no model.*, no executor is/),
  ]);
});

test('unhealthy comes before up ends because it gives its broker up', async ({ owner }) => {
  const up = await owner.up(`${table(['unhealthy'])}[restart]\nmax_deaths = 0\n`);
  process.kill((await owner.pids()).broker, 'SIGKILL');
  expect((await up.ended).code).not.toBe(0);
  expect(notices(owner)).toEqual([
    expect.stringMatching(/^unhealthy\|host\|broker failed and will not be restarted: /),
  ]);
});

test('a wrong word in `on` is refused with the right one', async ({ owner }) => {
  owner.configure(table(['failed', 'canceled']));
  const { code, err } = await owner.run('up', '--check');
  expect([code, err]).toEqual([78, expect.stringContaining('did you mean "cancelled"?')]);
});
