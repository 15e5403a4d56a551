/** `[notify] on`, `idle` and `unhealthy` on real hosts. */
import { expect } from 'vitest';
import { cancelled, notices, table, test } from '../../../tests/notified-owner.js';

test('failures keep their names beside many ends that are left out, and idle sums up all', async ({ owner, time }) => {
  await owner.up(table(['failed', 'idle']));
  const failed = await cancelled(owner, 100, 5);
  await time.untilNotices(6);
  const all = notices(owner);
  expect(all.slice(0, 5).sort()).toEqual(failed.map((id) => `failed|${id}|unserved`).sort());
  expect(all.slice(5)).toEqual([`idle|${all[0].split('|')[1]}|105 jobs: 5 failed, 100 cancelled`]);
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
