/** Living with executors of your own: stops, pauses, silence and crashes, with real processes. */
import { createRequire } from 'node:module';
import { getPriority } from 'node:os';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, python, test } from '../../tests/owner.js';

describe.runIf(requires('python')).concurrent('a Python executor under up', () => {
  test('keeps its job, and ffmpeg its encode, through any number of graceful stops', async ({ owner }) => {
    await owner.up(`${python('stt', 'stop_sec = 1')}[[executor]]\nname = "ffmpeg"\nstop_sec = 1`);
    const id = await owner.enqueue('stt', { name: 'long', until: 'end' }, { retries: 5 });
    const ffmpeg = 'ffmpeg -re -f lavfi -i testsrc=s=32x32:r=1:d=3000 out.mkv'.split(' ');
    await owner.ok('run', '--detach', '--', ...ffmpeg);
    for (let starts = 1; ; starts += 1) {
      await eventually(async () => {
        expect(owner.runs()).toHaveLength(starts);
        expect((await owner.status()).broker.activity.running).toHaveLength(2);
      });
      if (starts === 4) break;
      expect(await owner.ok('stop', '--wait')).toContain('2 jobs may run for up to 1 s more');
      await owner.up();
    }
    owner.write('end');
    expect(await owner.ended(id)).toMatchObject({ state: 'completed', interruptions: 0 });
  });

  test('finishes a job within stop_sec, beyond the default grace', async ({ owner }) => {
    await owner.up(python('stt', 'stop_sec = 600'));
    const id = await owner.enqueue('stt', { name: 'long', until: 'end', sleep: 17 });
    await eventually(() => expect(owner.runs()).toEqual(['long']));
    await owner.ok('stop');
    owner.write('end');
    await owner.run('stop', '--wait');
    expect(await owner.job(id)).toMatchObject({ state: 'done' });
  });

  test('and a command task finish their jobs after kill -9 of up, and both are done', async ({ owner }) => {
    const script = 'echo sh >> ../../runs; until [ -e ../../end ]; do sleep 0.1; done; sleep 1';
    const task = `[[task]]\nname = "sh"\nstop_sec = 60\ncommand = ${JSON.stringify(['sh', '-c', script])}`;
    await owner.up(python('stt', 'stop_sec = 60') + task);
    const ids = [await owner.enqueue('stt', { name: 'long', until: 'end', sleep: 1 }), await owner.enqueue('sh', {})];
    await eventually(() => expect(owner.runs()).toHaveLength(2));
    const { pid, parts } = (await owner.status()).up;
    process.kill(pid, 'SIGKILL');
    await eventually(async () => expect((await owner.run('status')).out).toContain('reelhost up was killed'));
    expect((await owner.run('submit', 'sh')).err).toContain('try again when its running jobs have ended');
    owner.write('end');
    await eventually(() => expect(parts.filter((part) => isProcessAlive(part.pid))).toEqual([]));
    for (const id of ids) expect(await owner.job(id)).toMatchObject({ state: 'done' });
  });

  test.for([
    ['any job, with --drain', '', ['--drain']],
    ['a job that may not run twice', 'args = ["--once"]', []],
  ])('stops only after %s, and starts no other', async ([, keys, flags], { owner }) => {
    const up = await owner.up(python('stt', `stop_sec = 1\n${keys}`) + python('idle'));
    const first = await owner.enqueue('stt', { name: 'first', until: 'end', sleep: 7 });
    const second = await owner.enqueue('stt', { name: 'second' });
    await eventually(() => expect(owner.runs()).toEqual(['first']));
    expect(await owner.ok('stop', ...flags)).toBe('reelhost is stopping; it finishes 1 job first');
    await up.says('up.part_drains');
    expect((await owner.run('status')).out).toContain(
      `executor stt takes no new job, and finishes stt ${first.slice(0, 8)}`,
    );
    owner.write('end');
    expect((await up.ended).code).toBe(0);
    expect(owner.runs()).toEqual(['first']);
    await owner.up();
    for (const id of [first, second]) expect(await owner.ended(id)).toMatchObject({ state: 'completed' });
    expect(owner.runs()).toEqual(['first', 'second']);
  });

  test('stop --now ends a stop that waits', async ({ owner }) => {
    const up = await owner.up(python('stt', 'stop_sec = 3000'));
    const id = await owner.enqueue('stt', { name: 'endless', until: 'never' });
    await eventually(() => expect(owner.runs()).toEqual(['endless']));
    await owner.ok('stop', '--drain');
    await owner.ok('stop', '--now', '--wait');
    expect((await up.ended).code).toBe(0);
    expect(await owner.job(id)).toMatchObject({ state: 'waiting' });
  });

  test('obeys pause, hours and priority, unless it is exempt', async ({ owner }) => {
    const exempt = python('alarm', 'ignore_pause = true\ncpu_priority = "normal"');
    // At the lowest priority Python may need minutes to load on a busy host.
    const light = '[[executor]]\nname = "light"\ncommand = ["cat"]\n';
    const config = `${python('stt', 'cpu_priority = "low"')}${light}${exempt}[guest]\npriority = "lowest"\n`;
    await owner.up(config);
    await eventually(async () => expect((await owner.status()).broker.executors).toHaveLength(2));
    expect(await owner.ok('pause', '--wait')).toContain('Jobs of alarm still start');
    const id = await owner.enqueue('stt', { name: 'held' });
    const onlyAlarmRuns = async () => {
      expect((await owner.ended(await owner.enqueue('alarm', { name: 'alarm' }))).result.nice).toBe(getPriority());
      expect(await owner.inspect(id)).toMatchObject({ state: 'available', waiting: { reason: 'paused' } });
    };
    await onlyAlarmRuns();

    const farDay = new Date(Date.now() + 3 * 86_400_000).toDateString().slice(0, 3);
    owner.configure(`${config}hours = ["${farDay}"]`);
    expect(await owner.ok('reload')).toBe('guest: new settings applied');
    expect(await owner.ok('resume')).toContain('its [guest] rules still hold work');
    await onlyAlarmRuns();

    owner.configure(config);
    await owner.ok('reload');
    expect((await owner.ended(id)).result.nice).toBe(Math.max(5, getPriority()));
    await eventually(async () => expect(getPriority((await owner.pids())['executor light'])).toBe(19));
  });

  test('may hold the interpreter lock for as long as it or its owner declares', async ({ owner }) => {
    const limits = ['ping_interval_ms=1s', 'pong_timeout_ms=5s', 'max_interruptions=1'].flatMap((limit) => [
      '--limit',
      limit,
    ]);
    await owner.up(
      `[broker]\nargs = ${JSON.stringify(limits)}\n[restart]\nsilent_sec = 10\nmax_deaths = 0\n` +
        python('declares', 'args = ["--patient"]') +
        python('allowed', 'max_silence_sec = 600') +
        python('stt'),
    );
    const patient = await Promise.all(['declares', 'allowed'].map((name) => owner.enqueue(name, { name, lock: 20 })));
    const { error } = await owner.ended(await owner.enqueue('stt', { name: 'frozen', lock: 3000 }));
    expect(error.message).toMatch(/stt.*silent.*max_silence/);
    for (const id of [...patient, await owner.enqueue('stt', { name: 'next' })]) {
      expect(await owner.ended(id)).toMatchObject({ state: 'completed', interruptions: 0 });
    }
  });

  test('serves a good job behind jobs that kill it, and is not given up', async ({ owner }) => {
    owner.write('stt.loading');
    await owner.up(python('stt'));
    const bad = [];
    for (const name of 'abcd') bad.push(await owner.enqueue('stt', { name, die: true }));
    // It is quick, so the broker could prefetch the others behind it.
    const good = await owner.enqueue('stt', { name: 'good' });
    owner.remove('stt.loading');
    expect(await owner.ended(good)).toMatchObject({ state: 'completed' });
    expect(owner.runs().slice(0, 5)).toEqual([...'abcd', 'good']);
    for (const id of bad) expect((await owner.ended(id)).error.message).toContain('executor stt was killed by SIGKILL');
    expect(await owner.ended(await owner.enqueue('stt', { name: 'later' }))).toMatchObject({ state: 'completed' });
    expect(owner.runs()).toEqual([...'abcd', 'good', ...'abcdabcd', 'later']);
  });

  test('that dies at its start is named by submit, with the way to its traceback', async ({ owner }) => {
    await owner.up('[[executor]]\nname = "stt"\ncommand = ["python3", "-c", "import no_such_module"]');
    expect((await owner.run('submit', 'stt')).err).toContain(
      'executor stt, which last ended with exit code 1 (see: reelhost logs)',
    );
    await eventually(async () => expect(await owner.ok('logs')).toContain('ModuleNotFoundError'));
  });

  test('is named in the status while it loads, and afterwards', async ({ owner }) => {
    owner.write('stt.loading');
    await owner.up(python('stt') + python('other'));
    await owner.enqueue('stt', { name: 'early' });
    await eventually(async () => {
      const { out } = await owner.run('status');
      expect(out).toMatch(/! stt: started .+ ago, not connected yet\n/);
      expect(out).toContain('wait for stt to connect');
    });
    owner.remove('stt.loading');
    await eventually(async () => expect(await owner.ok('status')).toMatch(/^[^!]*executor {2}stt, 0 of 1 busy/));
  });
});

test('restarts a session executor of your own that has withdrawn its tasks', async ({ owner }) => {
  const serve = createRequire(import.meta.url).resolve('@reelhost/session-ops/serve');
  owner.write(
    'scanner.mjs',
    `import { serveSessions } from ${JSON.stringify(serve)};
const open = async ({ offer }) => {
  setImmediate(() => offer(undefined));
  return { services: {} };
};
process.exitCode = await serveSessions({ name: 'scanner', about: '', tasks: ['scan'], ops: {}, open }, []);`,
  );
  const command = JSON.stringify([process.execPath, `${owner.dir}/scanner.mjs`]);
  await owner.up(`[[executor]]\nname = "scanner"\ncommand = ${command}\n`);
  expect(await owner.ok('restart', 'scanner', '--wait')).toBe('executor scanner: restarted');
});
