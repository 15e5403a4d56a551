/** What `up` does for a script with steps: its stops, restarts, pauses and crashes. */
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../tests/owner.js';

const AWAIT_GO = 'until [ -e go ]; do sleep 0.1; done';
const NOTE = '[[task]]\nname = "note"\ncommand = ["sh", "-c", "echo $0 >> runs", "{word}"]\noutputs = []\n';

/** The task `script`, which notes `began`, and then runs these lines. */
function script(owner: Owner, lines: readonly string[], keys = '') {
  owner.write('script.sh', ['set -e', 'echo began >> runs', ...lines, ''].join('\n'));
  return `[[task]]\nname = "script"\ncommand = ["sh", "script.sh"]\nstop_sec = 1\n${keys}\n`;
}

function command(name: string, shell = 'true') {
  return `reelhost submit --step ${name} -- sh -c 'echo ${name} >> runs; ${shell}'`;
}

async function begin(owner: Owner, runs = ['began']) {
  const id = await owner.ok('submit', 'script');
  await eventually(() => expect(owner.runs()).toEqual(runs));
  return id;
}

function reaches(owner: Owner, name: string, phase: string) {
  return eventually(async () =>
    expect((await owner.status()).up?.parts).toContainEqual(expect.objectContaining({ name, phase })),
  );
}

describe.concurrent.runIf(requires('python'))('a script with steps', () => {
  test('gets, during a stop, an executor on standby, one that has crashed and its first command', async ({ owner }) => {
    const lines = [
      AWAIT_GO,
      'reelhost submit --step a note word=a',
      'reelhost submit --step b stt name=b',
      command('c'),
    ];
    const up = await owner.up(`idle_stop_sec = 1\n${script(owner, lines)}${NOTE}${python('stt')}`);
    const id = await begin(owner);
    await reaches(owner, 'task note', 'standby');
    await owner.ok('stop');
    await up.says('up.part_drains');
    const other = await owner.ok('submit', 'note', 'word=other');
    process.kill((await owner.pids())['executor stt'], 'SIGKILL');
    owner.write('go');
    expect((await up.ended).code).toBe(0);
    expect(owner.runs()).toEqual(['began', 'a', 'b', 'c']);
    expect(await owner.job(id)).toMatchObject({ state: 'done' });
    expect(await owner.job(other)).toMatchObject({ state: 'waiting' });
  });

  test('does not delay the stop_sec of another job, and gets its executor back for a step', async ({ owner }) => {
    const encode = 'ffmpeg -re -f lavfi -i testsrc=s=32x32:r=1:d=3000 long.mkv';
    const lines = [
      AWAIT_GO,
      'reelhost run --step a -- ffmpeg -f lavfi -i testsrc=s=32x32:r=1:d=1 short.mkv',
      'reelhost submit --step b stt name=b',
    ];
    const ffmpeg = '[[executor]]\nname = "ffmpeg"\nstop_sec = 1\n';
    const up = await owner.up(script(owner, lines) + python('stt', 'stop_sec = 1') + ffmpeg);
    const id = await begin(owner);
    const other = await owner.enqueue('stt', { name: 'other', until: 'never' });
    await owner.ok('run', '--detach', '--', ...encode.split(' '));
    await eventually(async () => expect((await owner.status()).broker.activity.running).toHaveLength(3));
    await eventually(() => expect(owner.runs()).toEqual(['began', 'other']));
    await owner.ok('stop');
    for (const name of ['executor stt', 'executor ffmpeg']) await reaches(owner, name, 'stopped');
    owner.write('go');
    expect((await up.ended).code).toBe(0);
    expect(owner.runs()).toEqual(['began', 'other', 'b']);
    expect(await owner.job(id)).toMatchObject({ state: 'done' });
    expect(await owner.job(other)).toMatchObject({ state: 'waiting' });
  });

  test('does not keep a stop waiting for an executor that was given up', async ({ owner }) => {
    const lines = [AWAIT_GO, 'reelhost submit --step a stt name=a', command('b')];
    owner.write('stt.broken');
    const restart = '[restart]\nfirst_pause_ms = 100\nmax_deaths = 1\n';
    const up = await owner.up(restart + script(owner, lines) + python('stt'));
    const id = await begin(owner);
    await reaches(owner, 'executor stt', 'failed');
    await owner.ok('stop');
    owner.write('go');
    expect(await up.ended).toMatchObject({ code: 0, err: expect.stringContaining('up.step_cancelled') });
    expect(await owner.job(id)).toMatchObject({ state: 'failed' });

    owner.remove('stt.broken');
    await owner.up();
    await owner.ok('retry', id);
    await owner.ok('wait', id);
    expect(owner.runs()).toEqual(['began', 'began', 'a', 'b']);
  });

  test('runs a step on its own executor while a reload and a stop wait for it', async ({ owner }) => {
    const lines = ['[ "$1" = inner ] && exit', AWAIT_GO, 'reelhost submit --step a script part=inner'];
    lines.push('reelhost submit --step b note word=b');
    const config = (revision: number) => {
      const env = `env = { REVISION = "${revision}" }\n`;
      const task = script(owner, lines, 'concurrency = 2\ndefaults = { part = "outer" }\noutputs = []');
      return task.replace('"script.sh"', '"script.sh", "{part}"') + env + NOTE + env;
    };
    const up = await owner.up(config(1));
    const id = await begin(owner);
    owner.configure(config(2));
    expect(await owner.ok('reload')).toContain('task script: finishes');
    await owner.ok('stop');
    owner.write('go');
    expect((await up.ended).code).toBe(0);
    expect(owner.runs()).toEqual(['began', 'began', 'b']);
    expect(await owner.job(id)).toMatchObject({ state: 'done' });
  });

  test.for(['stop', 'stop --now', 'executor stt', 'task script'])(
    'continues at its unfinished step if it is idempotent, after: %s',
    async (fault, { owner }) => {
      const lines = [command('a'), 'reelhost submit --step b stt name=b until=go', command('c')];
      // The step's executor stops first, and its task is not idempotent.
      const task = script(owner, lines, 'idempotent = true').replace('stop_sec = 1', 'stop_sec = 8');
      await owner.up(task + python('stt', 'stop_sec = 1\nargs = ["--once"]'));
      const id = await begin(owner, ['began', 'a', 'b']);
      if (fault.startsWith('stop')) {
        await owner.ok(...fault.split(' '), '--wait');
        await owner.up();
      } else process.kill((await owner.pids())[fault], 'SIGKILL');
      await eventually(() => expect(owner.runs().length).toBeGreaterThan(3));
      owner.write('go');
      await owner.ok('wait', id);
      const again = fault === 'executor stt' ? ['b'] : ['began', 'b'];
      expect(owner.runs()).toEqual(['began', 'a', 'b', ...again, 'c']);
    },
  );

  test('finishes its steps during a pause, but not while it is suspended', async ({ owner }) => {
    const lines = [command('a', AWAIT_GO), 'reelhost submit --step b stt name=b', command('c')];
    await owner.up(script(owner, lines) + python('stt'));
    const id = await begin(owner, ['began', 'a']);
    const { steps } = await owner.inspect(id);
    await owner.ok('pause', '--now');
    for (const each of [id, steps[0].id])
      await eventually(async () => expect((await owner.inspect(each)).progress).toMatchObject({ stage: 'paused' }));
    owner.write('go');
    expect(await owner.inspect(steps[0].id)).toMatchObject({ state: 'executing' });
    await owner.ok('pause', '--wait');
    expect(owner.runs()).toEqual(['began', 'a', 'b', 'c']);
    expect(await owner.job(id)).toMatchObject({ state: 'done' });
  });

  test('is suspended with its step by a [guest] rule, and then goes on', async ({ owner }) => {
    const config = script(owner, [command('a', AWAIT_GO), command('b')]);
    await owner.up(config);
    const id = await begin(owner, ['began', 'a']);
    const [step] = (await owner.inspect(id)).steps;
    const farDay = new Date(Date.now() + 3 * 86_400_000).toDateString().slice(0, 3);
    owner.configure(`${config}[guest]\nhours = ["${farDay}"]\n`);
    await owner.ok('reload');
    for (const each of [id, step.id]) {
      const held = { stage: 'paused', held: true };
      await eventually(async () => expect((await owner.inspect(each)).progress).toMatchObject(held));
    }
    owner.write('go');
    owner.configure(config);
    expect(owner.runs()).toEqual(['began', 'a']);
    await owner.ok('reload');
    await owner.ok('wait', id);
    expect(owner.runs()).toEqual(['began', 'a', 'b']);
  });
});
