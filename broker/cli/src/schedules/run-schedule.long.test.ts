/** `schedules run`, and what `schedules` and `schedules add` say about a schedule's jobs. */
import { existsSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import { eventually, Owner } from '../../tests/owner.js';

const user = new Owner('[[task]]\nname = "check"\ncommand = ["test", "-e", "{file}"]\n');
afterAll(() => user.leave(), 90_000);
const sh = (script) => user.spawn('sh', '-c', script).ended;
const shown = async (name) => JSON.parse(await user.ok('schedules', '--json')).schedules.find(({ id }) => id === name);
/** The first of a month that is about half a year away. */
const FAR_CRON = `0 0 1 ${((new Date().getMonth() + 6) % 12) + 1} *`;

describe('schedules run', { timeout: 180_000 }, () => {
  it('starts a host, and runs the command in the stored folder and environment without changing the times', async () => {
    user.write('sub/keep');
    const command = `sh -c 'echo "$PWD $KEY" >> ../runs'`;
    const added = await sh(
      `cd sub; KEY=stored reelhost schedules add --name nightly --cron '${FAR_CRON}' -- ${command}`,
    );
    expect(added.err).toMatch(/added: .*; next: \d{4}-/);
    const { nextAt, lastJob } = await shown('nightly');
    expect(lastJob).toBeNull();
    await user.ok('stop', '--wait');
    const wrong = await user.run('schedules', 'run', 'nigthly');
    expect(wrong).toMatchObject({ code: 2, err: expect.stringContaining('did you mean nightly?') });
    expect(existsSync(user.places.socket)).toBe(false);

    const { code, out } = await sh('KEY=other reelhost schedules run nightly');
    const id = out.trim();
    expect([code, id]).toEqual([0, expect.stringMatching(/^[0-9a-f]{32}$/)]);
    expect(await user.ended(id)).toMatchObject({ state: 'completed', submitter: 'schedule', name: 'nightly' });
    expect(user.runs()).toEqual([`${user.dir}/sub stored`]);
    expect(await shown('nightly')).toMatchObject({ nextAt, lastAt: null, lastJobId: id, lastJob: { state: 'done' } });
  });

  it('waits for the outcome, which the list shows for as long as the job is kept', async () => {
    await user.ok('schedules', 'add', '--cron', FAR_CRON, 'check', 'file=ready');
    const failed = await user.run('schedules', 'run', 'check', '--wait', '--json');
    const { id, state } = JSON.parse(failed.out);
    expect([failed.code, state]).toEqual([1, 'failed']);
    expect(await user.ok('schedules')).toMatch(new RegExp(`${id.slice(0, 8)} failed [\\d.]+ \\w+ ago +{"file"`));
    await user.ok('remove', id);
    expect(await user.ok('schedules')).toMatch(new RegExp(`${id.slice(0, 8)} +{"file"`));
    user.write('ready');
    expect(JSON.parse(await user.ok('schedules', 'run', 'check', '--wait'))).toMatchObject({ exitCode: 0 });
  });

  it('names an unfinished job in place of running beside it, unless the rule is allow', async () => {
    const add = (rule) =>
      user.run('schedules', 'add', '--name', 'slow', '--every', '1h', '--overlap', rule, '--', 'sleep', '600');
    expect((await add('skip')).err).toContain('added: every 1 h; due now');
    const { lastJobId: first, nextAt, lastAt } = await shown('slow');
    const refusal = (id) => ({
      code: 2,
      out: '',
      err: expect.stringContaining(`its earlier job ${id} has not finished`),
    });
    expect(await user.run('schedules', 'run', 'slow')).toMatchObject(refusal(first));
    await eventually(async () => expect(await user.ok('schedules')).toContain(`${first.slice(0, 8)} running for `));
    expect((await add('allow')).err).toContain('saved: every 1 h; next: ');
    const { id: second } = JSON.parse(await user.ok('schedules', 'run', 'slow', '--json'));
    expect(await shown('slow')).toMatchObject({ nextAt, lastAt, lastJobId: second });
    await add('queue');
    expect(await user.run('schedules', 'run', 'slow')).toMatchObject(refusal(second));
    await user.ok('cancel', second, first);
  });
});

it('schedules add says that a cron which matches this minute is due now', { timeout: 180_000 }, async () => {
  const { err } = await user.run('schedules', 'add', '--cron', '* * * * *', '--timezone', 'UTC', '--', 'true');
  expect(err).toContain('added: * * * * * UTC; due now');
});
