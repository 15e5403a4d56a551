/** What becomes of a script's steps and plain runs at a pause, a restart of their executor and a stop. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';
import { COMMAND_PARTS } from '../config/part.js';

const task = (name: string, keys = ''): string =>
  `[[task]]\nname = "${name}"\ncommand = ["sh", "-e", "{file}"]\noutputs = []\n${keys}\n`;
const CONFIG = [
  '[[executor]]\nname = "ffmpeg"\nstop_sec = 1\n',
  task('plain'),
  // The default is "low". With "lowest", a busy machine would starve the script.
  task('urgent', 'ignore_pause = true\ncpu_priority = "normal"'),
  task('repeatable', 'idempotent = true\nstop_sec = 5'),
].join('');
const LONG_WAIT = { timeoutMs: 120_000 };

let user: User;
const read = (name: string): string =>
  existsSync(join(user.dir, name)) ? readFileSync(join(user.dir, name), 'utf8') : '';
const end = async (id: string) => JSON.parse((await user.run('wait', id, '--json', '--timeout', '2m')).out);
function queue(name: string, text: string): Promise<string> {
  user.write('script', text);
  return user.ok('submit', name, 'script');
}

/** Waits for the ffmpeg that has this argument. */
async function nicenessOfFfmpeg(word: string): Promise<number> {
  let line: string | undefined;
  await until(async () => {
    const { out } = await user.spawn('ps', '-Awwo', 'nice=,args=').ended;
    line = out.split('\n').find((each) => /^ *\S+ +\S*ffmpeg /.test(each) && each.includes(word));
    return line !== undefined;
  }, LONG_WAIT);
  return Number.parseInt(line ?? '', 10);
}

/** A source that no other test run has. With `-re` it lasts this long. */
const sine = (seconds: number): string => `sine=f=100.${process.pid}:d=${seconds}`;

describe.runIf(requires('system-ffmpeg'))('within a script', { timeout: 240_000 }, () => {
  beforeAll(() => {
    user = new User(CONFIG);
  });
  afterAll(() => user.leave(), 90_000);

  it('a step that runs again continues its output only if it begins with the bytes already printed', async () => {
    user.write('print', 'seq 200000; echo $1; while ! test -e go; do sleep 0.1; done; echo end');
    const id = await queue(
      'repeatable',
      `reelhost submit --no-outputs --step same -- sh print mark > same & same=$!
       reelhost submit --no-outputs --step other -- sh -c 'sh print $$mark' > other 2> said || echo $? >> said
       wait $same`,
    );
    await until(() => read('same').endsWith('mark\n') && read('other').endsWith('mark\n'), LONG_WAIT);
    const [same, other] = [read('same'), read('other')];
    await user.ok('restart', COMMAND_PARTS.withUses, '--now');
    user.write('go');
    expect((await end(id)).error).toMatchObject({
      type: 'step_unfinished',
      message: expect.stringContaining('whole output of its step "other"'),
    });
    expect(read('said')).toMatch(/step "other" ran again with other output.*\n1\n$/);
    expect([read('same') === `${same}end\n`, read('other') === other]).toEqual([true, true]);
  });

  it("steps of each kind and depth inherit the script's ignore_pause and cpu_priority", async () => {
    await user.ok('pause', '--now');
    user.write('inner', 'nice >> niceness; reelhost submit --no-outputs --step deep -- nice >> niceness');
    const id = await queue(
      'urgent',
      `nice > own
       reelhost submit --no-outputs --step command -- sh -c 'sleep 0.3; nice' > niceness
       reelhost submit --step task plain inner
       reelhost run --step brief -- ffmpeg -re -f lavfi -i ${sine(1)} -f null -
       reelhost run --step long -- ffmpeg -re -f lavfi -i ${sine(500)} -f null -`,
    );
    expect(`${await nicenessOfFfmpeg(sine(500))}\n`).toBe(read('own'));
    expect(read('niceness')).toBe(read('own').repeat(3));
    await user.ok('cancel', id);
    await user.ok('resume');
  });

  it.each(['pause', 'stop'])(
    'a job that the script waits for starts during a %s, but one that it only queues does not',
    async (verb) => {
      const encode = `reelhost run -- ffmpeg -v error -f lavfi -i ${sine(0.1)}`;
      user.write('nested', `${encode} ${verb}-nested.wav`);
      user.write('last', `touch ${verb}-last`);
      // A stop interrupts this job at once, and with it the executor that the script needs later.
      const other = await user.ok(...`run --detach -- ffmpeg -re -f lavfi -i ${sine(400)} -f null -`.split(' '));
      await nicenessOfFfmpeg(sine(400));
      const id = await queue(
        'plain',
        `set +e; echo began > ${verb}; while ! test -e ${verb}-go; do sleep 0.1; done
       reelhost run --detach -- ffmpeg -f lavfi -i ${sine(0.1)} ${verb}-queued.wav > ${verb}-queued 2>&-
       ${encode} ${verb}-own.wav
       reelhost submit --no-outputs --wait -- sh nested 2> ${verb}-notes
       reelhost submit --no-outputs --follow -- sh last`,
      );
      await until(() => read(verb) !== '', LONG_WAIT);
      await user.ok(verb);
      if (verb === 'pause') await user.ok('cancel', other);
      user.write(`${verb}-go`);
      await user.ok(verb, '--wait');
      const made = ['own.wav', 'nested.wav', 'last', 'queued.wav'].map((name) => join(user.dir, `${verb}-${name}`));
      expect(made.map((path) => existsSync(path))).toEqual([true, true, true, false]);
      expect(read(`${verb}-notes`)).not.toContain('jobs wait');
      expect(await user.job(id)).toMatchObject({ state: 'done' });
      await user.run('cancel', read(`${verb}-queued`).trim(), other);
      if (verb === 'pause') await user.ok('resume');
    },
  );

  it('a wait for jobs that do not start holds up no pause or stop, and the script is not done', async () => {
    user.write('mark', 'echo >> marks');
    user.write(
      'batch',
      `echo > began; until test -e paused; do sleep 0.1; done
       echo mark | reelhost submit --batch - repeatable file={} --wait || true`,
    );
    const batch = await user.ok('submit', '--no-outputs', '--', 'sh', 'batch');
    await until(() => read('began') !== '', LONG_WAIT);
    await user.ok('pause');
    user.write('paused');
    const queued = await user.ok('submit', 'repeatable', 'mark');
    user.write('waiter', 'echo > waits; reelhost wait --task repeatable || true');
    const waiter = await user.ok('submit', 'urgent', 'waiter');
    await until(() => read('waits') !== '', LONG_WAIT);
    expect(await user.ok('pause', '--wait')).toContain('2 scripts will wait for queued jobs');
    expect(await user.ok('stop', '--wait')).toMatch(/^reelhost is stopping\nit interrupts 2 scripts .*\n.* retry /);
    const states = [];
    for (const id of [batch, waiter, queued]) states.push((await user.job(id)).state);
    expect([states, read('marks')]).toEqual([['failed', 'failed', 'waiting'], '']);
    const failures = await user.ok('jobs', '--failed', '--limit', '1');
    expect(failures).toMatch(/^Latest failure: .* could not start during the stop; .* not run again$/m);
    await user.ok('cancel', queued);
    await user.ok('resume');
  });

  it('a later wait for a job without an executor does not hold up a stop, which names the script', async () => {
    const id = await queue(
      'plain',
      `set +e; echo > absent; until test -e stopping; do sleep 0.1; done
       reelhost submit --wait acme.absent.v1; true`,
    );
    await until(() => read('absent') !== '', LONG_WAIT);
    const { err } = await user.spawn('sh', '-c', 'reelhost stop --drain --wait | { read line; touch stopping; cat; }')
      .ended;
    expect(err).toContain(`to resume, run: reelhost retry ${id.slice(0, 8)}`);
    expect(await user.job(id)).toMatchObject({ state: 'failed', reason: expect.stringContaining('could not start') });
  });

  it('a plain run finishes during a stop that waits for the script', async () => {
    const id = await queue('plain', `reelhost run -- ffmpeg -re -f lavfi -i ${sine(8)} whole.wav`);
    await nicenessOfFfmpeg(sine(8));
    expect(await user.run('stop', '--wait')).toMatchObject({
      code: 0,
      out: expect.not.stringContaining('start over'),
      err: expect.not.stringMatching(/interrupted|did not finish|cannot tell/),
    });
    expect(await user.job(id)).toMatchObject({ state: 'done' });
    expect(readFileSync(join(user.dir, 'whole.wav')).length).toBeGreaterThan(8 * 44_100 * 2);
  });

  it('a plain run does not fail a script that starts over after a stop', async () => {
    const id = await queue('repeatable', `reelhost run -- ffmpeg -re -f lavfi -i ${sine(600)} -f null -`);
    await nicenessOfFfmpeg(sine(600));
    expect(await user.ok('stop', '--wait')).toMatch(/^1 job may run .* start over/m);
    expect(await user.job(id)).toMatchObject({ state: 'waiting' });
    await user.ok('cancel', id);
  });

  it('a stop does not promise to finish a job that an interrupted script cancels', async () => {
    const id = await queue('repeatable', "reelhost submit --no-outputs --wait -- sh -c 'echo > long; sleep 600'");
    await until(() => read('long') !== '', LONG_WAIT);
    expect((await user.ok('stop', '--wait')).split('\n').slice(0, 3)).toEqual([
      'reelhost is stopping',
      expect.stringMatching(/^1 job may run .* start over/),
      'it finishes 1 job that a script waits for, unless the script is interrupted first',
    ]);
    expect(await user.job(id)).toMatchObject({ state: 'waiting' });
  });
});
