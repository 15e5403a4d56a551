/** The one process that serves all tasks of a host. */
import { readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { describe, expect } from 'vitest';
import { eventually, test } from '../../../tests/owner.js';

const task = (name: string, keys = '') => `[[task]]\nname = "${name}"\ncommand = ["sh", "-c", "{s}"]\n${keys}\n`;
const until = (name: string) => ({ s: `echo ${name} >> runs; until [ -e ${name} ]; do sleep 0.1; done; echo $V` });

describe.concurrent('tasks in one process', () => {
  test('keep their settings apart, and change one by one', async ({ owner }) => {
    const run = (name, args) => owner.enqueue(name, args, { cwd: owner.dir });
    const printed = async (id) => (await owner.ended(await id)).result.stdout.trim();
    const others = task('b', 'cpu_priority = "normal"') + task('c', 'cpu_priority = "low"\nstop_sec = 600');
    await owner.up(task('a', 'env = { V = "secret-1" }\ncpu_priority = "low"') + others + task('gone'));
    const facts = { s: 'echo "$V" $(nice) $PPID' };
    const { 'task a': pid } = await owner.pids();
    expect(await printed(run('a', facts))).toBe(`secret-1 ${Math.max(5, getPriority())} ${pid}`);
    expect(await printed(run('b', facts))).toBe(`${getPriority()} ${pid}`);
    for (const file of ['cmdline', 'environ'])
      expect(readFileSync(`/proc/${pid}/${file}`, 'utf8')).not.toContain('secret-1');

    const [a, b, c] = [await run('a', until('a')), await run('b', until('b')), await run('c', until('c'))];
    await eventually(() => expect(owner.runs()).toHaveLength(3));
    const queued = await run('a', { s: 'echo $V' });
    owner.configure(
      task('a', 'env = { V = "2" }\ncpu_priority = "low"') + others + task('new', 'cpu_priority = "low"'),
    );
    expect(JSON.parse(await owner.ok('reload', '--json'))).toMatchObject({
      started: ['task new'],
      restarted: ['task a'],
      stopped: ['task gone'],
      unsettled: [{ name: 'task a', state: 'draining' }],
    });
    expect(await owner.ok('restart', 'c', '--now', '--wait')).toBe('task c: restarted');
    expect((await owner.ended(c)).error.type).toBe('executor_lost');
    for (const name of 'ab') owner.write(name);
    expect([await printed(a), await printed(queued), await printed(b)]).toEqual(['secret-1', '2', '']);
    expect(owner.runs()).toHaveLength(3);
    expect(await owner.pids()).toMatchObject({ 'task a': pid, 'task b': pid, 'task c': pid, 'task new': pid });
    expect(await owner.ok('logs')).toContain('task new is ready');
    await owner.ok('stop', '--wait');
    expect(isProcessAlive(pid)).toBe(false);
  });

  test('survive its crash, and an idle one is not given up for it', async ({ owner }) => {
    const low = 'cpu_priority = "low"\n';
    await owner.up(
      `[restart]\nmax_deaths = 0\n${task('once', low)}${task('again', `${low}idempotent = true`)}${task('idle', low)}`,
    );
    const run = (name, args) => owner.enqueue(name, args, { cwd: owner.dir });
    const [once, again] = [await run('once', until('once')), await run('again', until('again'))];
    await eventually(() => expect(owner.runs()).toHaveLength(2));
    process.kill((await owner.pids())['task idle'], 'SIGKILL');
    expect((await owner.ended(once)).error.message).toContain('task:once was killed by SIGKILL');
    await eventually(() => expect(owner.runs()).toHaveLength(3));
    owner.write('again');
    for (const id of [again, await run('idle', { s: 'true' })]) expect((await owner.ended(id)).state).toBe('completed');
    expect(owner.runs().sort()).toEqual(['again', 'again', 'once']);

    owner.configure(task('idle', low) + task('urgent', 'cpu_priority = "normal"'));
    await owner.ok('reload');
    expect((await owner.ended(await run('urgent', { s: 'nice' }))).result.stdout).toBe(`${getPriority()}\n`);
  });

  test('are not given up for a command that stops their process, which fails after three runs', async ({ owner }) => {
    await owner.up(`[restart]\nmax_deaths = 0\n${task('idle', 'cpu_priority = "low"')}`);
    const id = await owner.ok(
      'submit',
      '--retries',
      '1',
      '--',
      'sh',
      '-c',
      'echo run >> runs; kill $PPID; sleep 0.3; exit 1',
    );
    expect((await owner.ended(id)).error.type).toBe('interrupted_too_often');
    expect(owner.runs()).toHaveLength(3);
    expect((await owner.ended(await owner.enqueue('idle', { s: 'true' }))).state).toBe('completed');
  });

  test("open no debugger at a job's SIGUSR1, which keeps its effect on programs", async ({ owner }) => {
    await owner.up(task('a', 'cpu_priority = "low"'));
    const s = 'kill -USR1 $PPID; sleep 1; sh -c "kill -USR1 \\$\\$"; kill -l $?';
    expect((await owner.ended(await owner.enqueue('a', { s }))).result.stdout).toBe('USR1\n');
    await owner.ok('stop', '--wait');
    expect(await owner.ok('logs')).not.toContain('Debugger');
  });

  test('do not repeat a job that ran while the broker was unavailable', async ({ owner }) => {
    const low = 'cpu_priority = "low"\nstop_sec = 1';
    await owner.up(`[restart]\nfirst_pause_ms = 60000\nmax_pause_ms = 60000\n${task('a', low)}${task('b', low)}`);
    const id = await owner.enqueue('a', until('never'), { cwd: owner.dir });
    await eventually(() => expect(owner.runs()).toHaveLength(1));
    process.kill((await owner.pids()).broker, 'SIGKILL');
    const restart = owner.start('restart', 'a', '--now');
    await eventually(async () => expect((await owner.ok('logs')).match(/task a.*started as/g)).toHaveLength(2));
    await owner.ok('restart', 'broker');
    await restart.ended;
    expect((await owner.ended(id)).error.type).toBe('executor_lost');
    expect(owner.runs()).toHaveLength(1);
  });

  test('are checked for their programs, but a faulty one does not keep the others from starting', async ({ owner }) => {
    const missing = '[[task]]\nname = "typo"\ncommand = ["wisper"]\n';
    const good = task('good', 'cpu_priority = "normal"');
    owner.configure(good + missing + task('stray', 'defaults = { x = 1 }'));
    const fault = 'task typo: there is no wisper on PATH';
    expect(await owner.run('up', '--check')).toMatchObject({ code: 78, err: expect.stringContaining(fault) });
    const up = await owner.up();
    await up.says('up.part_given_up');
    expect((await owner.ended(await owner.enqueue('good', { s: 'true' }))).state).toBe('completed');
    expect((await owner.ended(await owner.enqueue('typo', {}))).error.message).toContain(
      'wisper cannot start: it or its',
    );
    expect(await owner.ok('logs')).toContain('there is no wisper on PATH');
    expect((await owner.run('status')).out).toContain('task stray failed and will not be restarted: defaults has "x"');
    owner.configure(good + missing.replace('wisper', './whisper'));
    expect(await owner.run('reload')).toMatchObject({
      code: 78,
      err: expect.stringContaining('whisper is not a program'),
    });
  });
});
