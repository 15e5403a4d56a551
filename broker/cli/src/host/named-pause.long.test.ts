/** Pauses of a task, an executor or a queue, the filter `--queue` and `[queues]`, on real hosts. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { writeNamedPause } from '@reelhost/daemon/pauses/named-pauses';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../tests/owner.js';

/** A job notes its name in `runs`, and runs until the file `NAME.end` exists. A script's `NAME.sh` runs after that. */
const program = (owner: Owner) => [
  'sh',
  '-c',
  `cd ${owner.dir}; echo $0 >> runs; until [ -e $0.end ]; do sleep 0.1; done; [ ! -e $0.sh ] || . ./$0.sh`,
];
const task = (owner: Owner, name: string, keys = '') =>
  `[[task]]\nname = "${name}"\ncommand = ${JSON.stringify([...program(owner), '{name}'])}\n${keys}\n`;

const command = (owner: Owner, name: string, ...flags: string[]) =>
  owner.ok('submit', ...flags, '--', ...program(owner), name);
const end = (owner: Owner, ...names: string[]) => names.map((name) => owner.write(`${name}.end`));
const begun = (owner: Owner, ...names: string[]) => eventually(() => expect(owner.runs()).toEqual(names));
const json = async (owner: Owner, ...words: string[]) => JSON.parse(await owner.ok(...words, '--json'));
const partOf = async (owner: Owner, name: string) => (await owner.status()).up.parts.find((part) => part.name === name);

function waitsFor(owner: Owner, id: string, message: string) {
  return eventually(async () => expect((await owner.inspect(id)).waiting?.message).toContain(message));
}

describe.concurrent('named pauses', () => {
  test('a queue keeps its places, claims nothing, and is a filter and a limit', async ({ owner }) => {
    const config = '[resources]\ngpu = 1\n[commands]\nconcurrency = 4\n[broker]\nargs = ["--queue", "cnn=3"]\n';
    owner.configure(`${config}[queues]\ncnn = 1`);
    // No host has run yet, and the queue has no job.
    expect(await owner.ok('pause', '--queue', 'cnn', '--note', 'typo')).toContain('queue cnn is paused until');
    await owner.up();
    const submitted = await owner.run('submit', '--queue', 'cnn', '--uses', 'gpu', '--', ...program(owner), 'a');
    expect(submitted.err).toContain('new jobs wait: queue cnn is paused until "reelhost resume --queue cnn": typo');
    const a = submitted.out.trim();
    const b = await command(owner, 'b', '--queue', 'cnn');
    const c = await command(owner, 'c', '--queue', 'cnn');
    const dependent = await command(owner, 'dependent', '--after', a);
    await command(owner, 'other', '--uses', 'gpu');
    await begun(owner, 'other');
    expect(await owner.ok('jobs', a)).toContain('waiting for queue cnn, which is paused');
    expect(await owner.ok('status')).toMatch(/gpu, 1 of 1 in use\n +held by .*\n\n/);
    const listed = async (...flags) => (await json(owner, 'jobs', ...flags)).jobs.map(({ id }) => id);
    expect(await listed('--queue', 'cnn')).toEqual([c, b, a]);
    expect(await listed('--queue', 'default', '--waiting')).toEqual([dependent]);
    expect(await owner.ok('jobs', '--queue', 'cnn', '--done')).toBe('no job matches');
    end(owner, 'other');
    await owner.ok('wait', '--queue', 'default', '--running');
    expect((await owner.run('wait', '--all', '--timeout', '1s')).code).toBe(6);
    await owner.ok('pause');
    expect(await owner.ok('resume')).toContain('resumed, but queue cnn is paused');
    expect(await owner.ok('status')).toMatch(/is healthy\n.*pause +queue cnn is paused/s);

    expect(await owner.ok('resume', '--queue', 'cnn')).toBe('resumed queue cnn');
    await begun(owner, 'other', 'a');
    await waitsFor(owner, b, 'queue cnn, which runs 1 at once');
    owner.configure(`${config}[queues]\ncnn = 2`);
    expect(await owner.ok('reload')).toBe('queues: new settings applied');
    await begun(owner, 'other', 'a', 'b');
    await waitsFor(owner, c, 'which runs 2 at once');
    owner.configure(config);
    await owner.ok('reload');
    await begun(owner, 'other', 'a', 'b', 'c');
    await owner.ok('cancel', '--queue', 'cnn');
    expect(await listed('--queue', 'cnn', '--cancelled')).toEqual([c, b, a]);
  });

  test('a task finishes its own scripts, and nothing waits for the script of another', async ({ owner }) => {
    const config = (keys = '') =>
      task(owner, 'stt', 'concurrency = 4\nignore_pause = true') + task(owner, 'script', `stop_sec = 1\n${keys}`);
    const up = await owner.up(config());
    owner.write('own.sh', 'reelhost submit --step one stt name=step; reelhost submit --wait stt name=awaited');
    owner.write('other.sh', 'reelhost submit --step one stt name=held');
    await owner.ok('submit', 'stt', 'name=own');
    await begun(owner, 'own');
    const other = await owner.ok('submit', 'script', 'name=other');
    await begun(owner, 'own', 'other');
    expect(await owner.ok('pause', 'task:stt')).toContain('1 job still running');
    const queued = await owner.ok('submit', 'stt', 'name=queued');
    const waiting = owner.start('pause', 'stt', '--wait', '--json');
    end(owner, 'other', 'queued', 'held');
    await eventually(async () => expect(await owner.ok('pause', 'stt')).toContain(`Script ${other.slice(0, 8)} waits`));
    end(owner, 'own', 'step', 'awaited');
    expect(JSON.parse((await waiting.ended).out)).toMatchObject({ paused: true, running: 0, scripts: [other] });
    expect(owner.runs()).toEqual(['own', 'other', 'step', 'awaited']);
    expect(await json(owner, 'pause', '--wait')).toMatchObject({ running: 0, heldScripts: 1 });
    await owner.ok('resume');
    owner.configure(config('env = { A = "1" }'));
    expect(await owner.ok('reload', '--wait')).toContain('once a pause has ended');
    expect(await owner.job(other)).toMatchObject({ state: 'running' });
    expect(await owner.ok('stop', '--drain', '--wait')).toContain('it interrupts 1 script');
    await up.ended;

    await owner.up();
    await waitsFor(owner, queued, 'task stt, which is paused');
    // A pause with an end replaces the endless one.
    await owner.ok('pause', 'stt', '--for', '1s');
    await owner.ended(queued);
    expect((await owner.status()).pauses).toEqual([]);
  });

  test('refuses what it cannot pause, and resumes a name that the configuration has lost', async ({ owner }) => {
    owner.configure(task(owner, 'stt'));
    for (const [words, advice] of [
      [['pause', 'commands'], '--queue default'],
      [['pause', 'broker'], 'is not a [[task]] or an [[executor]]'],
      [['pause', 'sst'], 'did you mean stt?'],
      [['pause', ''], 'this host has no ""'],
      [['pause', '--queue', ''], 'must not be empty'],
      [['pause', '--queue', 'a', '--queue', 'b'], 'only once'],
      [['pause', 'stt', '--queue', 'a'], 'either a name or --queue'],
      [['pause', 'stt', '--now'], '--now applies only to the whole host'],
      [['resume', 'nothing'], 'this host has no "nothing"'],
    ])
      expect(await owner.run(...words)).toMatchObject({ code: 2, err: expect.stringContaining(advice) });
    const queues = ['a', 'b', 'c', "it's ../d"];
    await Promise.all(queues.map((queue) => owner.ok('pause', '--queue', queue)));
    const { until } = await json(owner, 'pause', 'stt', '--for', '1h');
    expect(await json(owner, 'pause', 'stt', '--wait')).toMatchObject({ until });
    owner.configure('');
    const { pauses } = await json(owner, 'resume', 'task:stt');
    expect(pauses.map(({ name }) => name).sort()).toEqual(queues);
    expect((await owner.status()).work.isOpen).toBe(true);
  });
});

describe.runIf(requires('python')).concurrent('a paused executor', () => {
  test.for([
    ['with several processes', 'count = 2', ['executor stt 1', 'executor stt 2']],
    ['that is resident', 'resident = true\nuses = ["gpu"]', ['executor stt']],
  ])('%s drains, exits and stays down, and its tasks stay known', async ([, keys, names], { owner }) => {
    const config = `[resources]\ngpu = 1\n${python('stt', keys)}`;
    const up = await owner.up(config);
    const phases = () => Promise.all(names.map(async (name) => (await partOf(owner, name)).phase));
    const down = names.map(() => 'standby');
    const first = await owner.enqueue('stt', { name: 'first', until: 'end' });
    await begun(owner, 'first');
    await owner.ok('pause', 'stt');
    const second = await owner.enqueue('stt', { name: 'second' });
    const waiting = owner.start('pause', 'stt', '--wait');
    await waitsFor(owner, second, 'executor stt, which is paused');
    owner.write('end');
    expect((await waiting.ended).code).toBe(0);
    expect(await phases()).toEqual(down);
    expect(await owner.inspect(first)).toMatchObject({ state: 'completed', interruptions: 0 });
    await owner.ok('stop', '--wait');
    await up.ended;

    owner.write('inbox/.keep');
    const watch = `[[watch]]\nfolder = "${owner.dir}/inbox"\ntask = "stt"\nargs = { name = "{name}" }\n`;
    const next = await owner.up(config + watch);
    const submitted = await owner.run('submit', 'stt', 'name=third');
    expect(submitted.err.trim()).toBe('new jobs wait: executor stt is paused until "reelhost resume stt"');
    owner.write('inbox/watched', 'text');
    await eventually(async () => expect((await json(owner, 'jobs', '--waiting')).jobs).toHaveLength(3));
    await owner.ok('restart', 'stt', '--wait');
    await waitsFor(owner, second, 'executor stt, which is paused');
    expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [] });
    expect(await phases()).toEqual(down);
    await owner.ok('resume', 'stt');
    await owner.ok('wait', '--all');
    expect(owner.runs().sort()).toEqual(['first', 'second', 'third', 'watched']);
    await owner.ok('stop', '--wait');
    const log = (await next.ended).err.split('\n');
    expect(log.filter((line) => /up\.part_started.*executor stt/.test(line))).toHaveLength(names.length);
  });

  test('keeps its tasks over restarts that change the count of a resident one from and to 1', async ({ owner }) => {
    const start = (count) =>
      owner.up(`[resources]\ngpu = 2\n${python('stt', `resident = true\nuses = ["gpu"]\ncount = ${count}`)}`);
    let up = await start(1);
    await owner.ok('submit', 'stt', 'name=first', '--wait');
    await owner.ok('pause', 'stt', '--wait');
    const job = await owner.enqueue('stt', { name: 'second' });
    for (const count of [2, 1]) {
      await owner.ok('stop', '--wait');
      await up.ended;
      up = await start(count);
      await waitsFor(owner, job, 'executor stt, which is paused');
    }
    await owner.ok('resume', 'stt');
    await owner.ok('wait', job);
  });

  test('is not said to wait for its resources if it is resident and has never loaded', async ({ owner }) => {
    owner.configure(`[resources]\ngpu = 1\n${python('stt', 'resident = true\nuses = ["gpu"]')}`);
    await owner.ok('pause', 'stt');
    await owner.up();
    await eventually(async () => expect(await partOf(owner, 'executor stt')).toMatchObject({ phase: 'standby' }));
    expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [] });
  });

  test('keeps its job if the broker knows it by another name', async ({ owner }) => {
    const env = `"env", "TAY_SOCKET_PATH=${owner.places.socket}", "REELHOST_EXECUTOR_NAME=mine",`;
    await owner.up(python('stt', 'stop_sec = 1').replace('"env",', env) + python('other'));
    const job = await owner.enqueue('stt', { name: 'first', until: 'end' });
    await begun(owner, 'first');
    const refusal = { code: 2, err: expect.stringContaining('$TAY_SOCKET_PATH') };
    expect(await owner.run('pause', 'stt')).toMatchObject(refusal);
    // Behind a launcher, `pause` cannot recognise the process, and writes the pause.
    writeNamedPause(owner.places.stateDir, { kind: 'executor', name: 'stt' }, () => ({}));
    // Once a later pause has ended its executor, the supervisor has seen the first one too.
    await owner.ok('pause', 'other');
    await eventually(async () => expect(await partOf(owner, 'executor other')).toMatchObject({ pid: null }));
    expect(await partOf(owner, 'executor stt')).toMatchObject({ phase: 'running' });
    owner.write('end');
    expect(await owner.ended(job)).toMatchObject({ state: 'completed', interruptions: 0 });
  });

  test('is not restarted while it is broken, and one process can be paused alone', async ({ owner }) => {
    owner.write('broken.broken');
    await owner.up(python('broken') + python('stt', 'count = 2'));
    await eventually(async () => expect((await owner.status()).state).toBe('unhealthy'));
    await owner.ok('pause', 'broken', '--wait');
    await owner.ok('pause', 'stt.1', '--wait');
    await eventually(async () => expect((await owner.status()).state).toBe('healthy'));
    expect(await owner.run('submit', 'stt', 'name=a', '--wait')).toMatchObject({ code: 0 });
    expect(await owner.pids()).toMatchObject({ 'executor broken': null, 'executor stt 1': null });
    owner.remove('broken.broken');
    await owner.ok('resume', 'broken');
    await owner.ok('submit', 'broken', 'name=b', '--wait');
  });
});

test('an encode waits for the paused ffmpeg executor of a host on demand', async ({ owner }) => {
  await owner.ok('pause', 'ffmpeg');
  const command = 'ffmpeg -f lavfi -i testsrc=s=32x32:d=1 out.mkv'.split(' ');
  const id = await owner.ok('run', '--detach', '--', ...command);
  await waitsFor(owner, id, 'ffmpeg is paused');
  expect(await partOf(owner, 'executor ffmpeg')).toMatchObject({ phase: 'standby' });
  expect((await owner.status()).state).toBe('healthy');
  await owner.ok('resume', 'ffmpeg');
  await owner.ok('wait', id);
  expect(existsSync(join(owner.dir, 'out.mkv'))).toBe(true);
  await owner.ok('pause', '--queue', 'default');
  expect((await owner.run('run', '--detach', '-y', '--', ...command)).err).toContain('new jobs wait: queue default');
});
