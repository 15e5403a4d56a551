/** Shares of a unit, and changes of the set-up while jobs run. */
import { chmodSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, vi } from 'vitest';
import { eventually, python, test } from '../../tests/owner.js';

/** Notes its name and its units, and runs until a file has that name. */
const WORK = 'echo "$1 $REELHOST_USES_GPU" >> runs; until [ -e "$1" ]; do sleep 0.2; done';
const task = (name: string, argument: string) =>
  `[[task]]\nname = "${name}"\ncommand = ${JSON.stringify(['sh', '-c', WORK, 'sh', argument])}\n`;
const gpus = (...units: string[]) => `[resources]\ngpu = ${JSON.stringify(units)}\n`;

describe.runIf(requires('python')).concurrent('a running host', () => {
  test('gives out the shares of its units, also while a reload changes them', async ({ owner }) => {
    const ran = (...lines: string[]) => eventually(() => expect(owner.runs().toSorted()).toEqual(lines));
    const submit = (name: string, shares = 1) =>
      owner.ok('submit', '--uses', `gpu=${shares}`, '--', 'sh', '-c', WORK, 'sh', name);
    await owner.up(gpus('0', '0', '1', '1'));
    await submit('a');
    await ran('a 0');
    expect((await owner.run('status')).out).toContain('gpu, 1 of 4 in use; free: 0, 1 ×2\n');
    await submit('b');
    const whole = await submit('c', 2);
    const later = await submit('d');
    await ran('a 0', 'b 1');
    expect((await owner.inspect(later)).waiting.jobs).toEqual([whole]);
    expect((await owner.run('status')).out).toContain('gpu, 2 of 4 in use; free: 0, 1\n');
    owner.write('a');
    await ran('a 0', 'b 1', 'c 0', 'd 1');
    expect((await owner.job(whole)).units).toEqual({ gpu: ['0'] });

    // Unit 1 is overfull now.
    owner.configure(gpus('0', '0', '0', '1'));
    await owner.ok('reload');
    await submit('e');
    const last = await submit('f');
    owner.write('b');
    await eventually(async () => expect((await owner.run('status')).out).toContain('gpu, 4 of 4 in use\n'));
    expect((await owner.inspect(last)).waiting.reason).toBe('resource');
    owner.write('d');
    await ran('a 0', 'b 1', 'c 0', 'd 1', 'e 0', 'f 1');
    for (const name of 'cef') owner.write(name);
    const both = ['--uses', 'gpu=4', '--env', 'CARDS={uses.gpu}', '--follow'];
    expect(await owner.ok('submit', ...both, '--', 'printenv', 'CARDS')).toBe('0,1');
  });

  test("keeps an executor's first process when its count changes", async ({ owner }) => {
    const reload = async (count: number) => {
      owner.configure(python('up', `count = ${4 - count}`) + python('down', `count = ${count}`));
      return JSON.parse(await owner.ok('reload', '--json'));
    };
    await owner.up(python('up') + python('down', 'count = 3'));
    const ids = [];
    for (const name of 'abcd') ids.push(await owner.enqueue('down', { name, until: 'end' }));
    await eventually(() => expect(owner.runs()).toHaveLength(3));
    const before = await owner.pids();
    expect(await reload(1)).toMatchObject({
      started: ['executor up 2', 'executor up 3'],
      restarted: [],
      stopped: ['executor down 2', 'executor down 3'],
    });
    expect((await owner.inspect(ids[3])).state).toBe('available');
    owner.write('end');
    for (const id of ids) expect(await owner.ended(id)).toMatchObject({ state: 'completed', attempt: 1 });
    expect(await owner.ok('reload', '--wait')).toBe('nothing has changed');
    const { 'executor up': up, 'executor down 1': down } = before;
    expect(await owner.pids()).toMatchObject({ 'executor up': up, 'executor down 1': down });

    expect(await owner.ok('restart', 'up.1', '--wait')).toBe('executor up: restarted');
    await owner.ok('pause', 'up.1', '--wait');
    expect(await owner.pids()).toMatchObject({ 'executor up': null, 'executor up 2': expect.any(Number) });
    await owner.ok('resume', 'up.1');
  });

  test('checks a job against the edited task while the old one finishes, and restart names reload', async ({
    owner,
  }) => {
    await owner.up(task('train', '{old}') + task('other', 'x'));
    await owner.ok('submit', 'train', 'old=a');
    await eventually(() => expect(owner.runs()).toHaveLength(1));
    expect((await owner.run('restart', 'other', '--wait')).err).toBe('');
    owner.configure(task('train', '{new}') + task('other', 'x'));
    expect((await owner.run('restart', 'other', '--wait')).err).toMatch(/keeps the old settings.*reelhost reload/);
    expect(await owner.run('submit', 'train', 'new=b')).toMatchObject({
      code: 2,
      err: expect.stringContaining('"old"'),
    });
    await owner.ok('reload');
    expect(await owner.run('submit', 'train', 'old=b')).toMatchObject({
      code: 2,
      err: expect.stringContaining('"new"'),
    });
    const { out, ...rest } = await owner.run('submit', 'train', 'new=b');
    expect(rest).toEqual({ code: 0, err: '' });
    for (const name of 'ab') owner.write(name);
    expect(await owner.ended(out.trim())).toMatchObject({ state: 'completed' });
  });

  test.for(['reload', 'restart'])(
    'checks a job during a %s, whatever the file says by then',
    async (how, { owner }) => {
      // A log's redaction would replace the name after `token`.
      const applied = `${task('train', '{token}{seed}')}defaults = { seed = 1 }\n`;
      await owner.up(how === 'reload' ? task('train', '{old}') : applied);
      await owner.ok('submit', 'train', 'a');
      await eventually(() => expect(owner.runs()).toHaveLength(1));
      owner.configure(applied);
      await owner.ok(...(how === 'reload' ? ['reload'] : ['restart', 'train']));
      owner.configure(task('train', '{unapplied}'));
      const refusal = { code: 2, err: expect.stringContaining('needs "token" in') };
      expect(await owner.run('submit', 'train', 'unapplied=b')).toMatchObject(refusal);
      const misspelt = await owner.run('submit', 'train', 'token=b', 'sead=2', 'seed=1');
      expect(misspelt).toMatchObject({ code: 0, err: expect.stringMatching(/sead.*seed/) });
      owner.configure('[[broken');
      const positional = await owner.run('submit', 'train', 'c');
      expect(positional.code).toBe(0);
      expect((await owner.status()).up).not.toHaveProperty('nextTasks');
      for (const name of ['a', 'a1', 'b1', 'c1']) owner.write(name);
      for (const { out } of [misspelt, positional])
        expect(await owner.ended(out.trim())).toMatchObject({ state: 'completed' });
    },
  );

  test('follows each reload of a task that still finishes a job: to a fleet, and away', async ({ owner }) => {
    await owner.up(task('train', '{old}') + task('other', 'x'));
    await owner.ok('submit', 'train', 'a');
    await eventually(() => expect(owner.runs()).toHaveLength(1));
    const reload = async (text: string) => {
      owner.configure(text + task('other', 'x'));
      await owner.ok('reload');
      owner.configure(task('train', '{unapplied}'));
    };
    // The first job never ends, so nothing is sent to this gateway.
    owner.write('home/config/token', 'x'.repeat(43));
    chmodSync(`${owner.dir}/home/config/token`, 0o600);
    await reload('[[task]]\nname = "train"\ngateway = "https://127.0.0.1:22699"\ntoken_file = "token"\n');
    const refusal = { code: 2, err: expect.stringMatching(/needs "file".*add inputs = \[\]/) };
    expect(await owner.run('submit', 'train', 'old=b')).toMatchObject(refusal);
    await reload('');
    expect((await owner.run('submit', 'train', 'any=b')).code).toBe(0);
  });

  test('keeps the GPU for its very first command while the executor of commands starts', async ({ owner }) => {
    owner.write('first');
    await owner.up(gpus('0') + python('stt', 'uses = ["gpu"]'));
    await owner.ended(await owner.enqueue('stt', { name: 'warm' }));
    await owner.ask(async (client) => {
      const submitted = owner.ok('submit', '--uses', 'gpu', '--', 'sh', '-c', WORK, 'sh', 'first');
      // Poll closely, so that the later job arrives before that executor has connected.
      await vi.waitUntil(async () => (await client.inspect('jobs')).data.length === 2, {
        timeout: 120_000,
        interval: 5,
      });
      const { jobId } = await client.enqueue({ task: 'stt', args: { name: 'later' }, priority: -1 });
      await Promise.all([submitted, owner.ended(jobId)]);
    });
    expect(owner.runs()).toEqual(['warm', 'first 0', 'later']);
  });
});
