/** The commands that control jobs treat an encode like a queued command. */
import { existsSync, readdirSync, readFileSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

/** Prints one line for each of `frames` frames. 600 lines exceed the 64 KiB that a job's result holds. */
const measure = (frames) => `-- -f lavfi -i color=s=16x16 -frames:v ${frames} -vf showinfo -f null -`.split(' ');
const measurements = (log) => log.match(/ n: *\d+ pts:/g)?.length;

const SINE = ['-f', 'lavfi', '-i', 'sine=d=0.1'];
const refusal = (text) => ({ code: 2, err: expect.stringContaining(text) });
const path = (name) => join(user.dir, name);
const filesOf = (id) => readdirSync(path('home/state/orders')).filter((name) => name.startsWith(id));
const idOf = async (...args) => JSON.parse((await user.run('run', '--json', ...args)).out).id;

let user: User;
beforeAll(() => {
  user = new User('[broker]\nargs = ["--limit", "max_output_bytes=262144"]\n');
});
afterAll(() => user.leave(), 90_000);

describe.runIf(requires('system-ffmpeg'))('an encode', { timeout: 180_000 }, () => {
  it('keeps its whole log for follow after a foreground run', async () => {
    const run = await user.run('run', '--json', ...measure(600));
    const followed = await user.run('follow', JSON.parse(run.out).id);
    expect([run, followed].map(({ code, err }) => [code, measurements(err)])).toEqual([
      [0, 600],
      [0, 600],
    ]);
  });

  it("keeps a preset's log for follow, while run prints only its notes", async () => {
    await user.spawn('ffmpeg', ...SINE, 'a tone.wav').ended;
    const run = await user.run('run', '--json', '--chunk', '1s', '--preset', 'audio', 'a tone.wav', 'tone.m4a');
    expect(run.err.match(/^note: encoding in one piece: /gm)).toHaveLength(1);
    expect(run.err).not.toContain('[info]');
    const { code, err } = await user.run('follow', JSON.parse(run.out).id);
    expect(err).toMatch(/Input #0, wav, from '.*a tone\.wav'.*muxing overhead/s);
    expect([code, err.match(/Input #0/g).length, err.includes('not kept')]).toEqual([0, 1, false]);
  });

  it("names a gap in its log, and still exits with ffmpeg's code", async () => {
    // The reader starts late, so `run` cannot keep up, and the broker's limit drops the middle of the log.
    const script = `set -o pipefail; reelhost run --name long ${measure(5_000).join(' ')} 2>&1 |
      { until reelhost jobs --json --done --find long | grep -q long; do sleep 0.5; done; cat; }`;
    const { code, out } = await user.spawn('bash', '-c', script).ended;
    expect(out).toMatch(/\nreelhost: \d+ bytes of output are missing here: over the limit max_output_bytes/);
    expect(out).toMatch(/ n: *4999 pts:/);
    expect(code).toBe(0);
  });

  it('is retried however old its order is, runs again as a new job, and goes with remove', async () => {
    user.write('in.wav', 'no audio');
    const id = await idOf('--name', 'copy', '--', '-i', 'in.wav', 'out.wav');
    for (const name of filesOf(id)) utimesSync(path(`home/state/orders/${name}`), 1e9, 1e9);
    await user.ok('stop', '--wait');
    await user.ok('run', '-y', '--', ...SINE, 'in.wav');
    await user.ok('retry', '--wait', id);
    expect((await user.run('rerun', '--wait', id)).err).toContain('exists');
    const first = readFileSync(path('out.wav'));
    const { mode } = statSync(path('out.wav'));
    const { out } = await user.spawn('sh', '-c', `rm out.wav; cd /; umask 777; reelhost rerun --wait --json ${id}`)
      .ended;
    expect(await user.job(JSON.parse(out).id)).toMatchObject({ state: 'done', name: 'copy' });
    expect([readFileSync(path('out.wav')), statSync(path('out.wav')).mode]).toEqual([first, mode]);
    await user.ok('remove', id);
    await until(() => filesOf(id).length === 0 && !existsSync(path(`home/state/output/${id}`)));
  });

  it('does not run again if it has used a pipe', async () => {
    const list = `echo "file '${path('in.wav')}'" | reelhost run --json -- -f concat -safe 0 -i - joined.wav`;
    for (const script of [list, 'cat in.wav | reelhost run --json -- -i - piped.wav']) {
      const { id, state } = JSON.parse((await user.spawn('sh', '-c', script).ended).out);
      expect([state, await user.run('rerun', id)]).toMatchObject(['done', refusal('it used a pipe')]);
      await user.ok('remove', id);
      await until(() => filesOf(id).length === 0);
    }
  });

  it('passes its stored token to a rerun, until a success has removed it', async () => {
    // An encode that only prints the version succeeds without calling its gateway.
    const gate = await user.ok('submit', '--delay', '1h', '--', 'true');
    const id = await user.ok('run', '--detach', '--after', gate, '--run-if', 'always', '--', ...SINE, 'far.wav');
    await user.ok('cancel', id);
    const order = JSON.parse(readFileSync(path(`home/state/orders/${id}.json`), 'utf8'));
    const gateway = { url: 'http://127.0.0.1:22999' };
    user.write(`home/state/orders/${id}.json`, JSON.stringify({ ...order, argv: ['-version'], gateway }));
    user.write(`home/state/orders/${id}.token`, 'secret');
    const again = await user.ok('rerun', id);
    expect(readFileSync(path(`home/state/orders/${again}.token`), 'utf8')).toBe('secret');
    await user.ok('cancel', gate);
    await user.ok('wait', again);
    await until(() => !filesOf(again).includes(`${again}.token`));
    expect(await user.run('rerun', again)).toMatchObject(refusal('token is not kept'));
  });

  it('takes the orders and logs of its parts with it when it is removed', async () => {
    await user.spawn('ffmpeg', ...'-f lavfi -i testsrc2=s=64x48:r=10:d=2 -g 10 long.mp4'.split(' ')).ended;
    const stored = () =>
      ['orders', 'output']
        .flatMap((name) => (existsSync(path(`home/state/${name}`)) ? readdirSync(path(`home/state/${name}`)) : []))
        .filter((name) => !name.endsWith('.removed'));
    const before = stored();
    const { out } = await user.run(...'run --json --chunk 1s -- -i long.mp4 -c:v libx264 chunked.mp4'.split(' '));
    expect(JSON.parse(out)).toMatchObject({ state: 'done', chunks: 2 });
    await user.ok('remove', JSON.parse(out).id);
    await until(() => stored().every((name) => before.includes(name)));
  });

  it('loses its order and its output when retention forgets it', async () => {
    const old = await idOf(...measure(1));
    await user.ok('stop', '--wait');
    user.write('home/config/config.toml', '[broker]\nargs = ["--limit", "retain_jobs=1"]\n');
    await idOf(...measure(2));
    await until(() => filesOf(old).length === 0 && !existsSync(path(`home/state/output/${old}`)), {
      timeoutMs: 90_000,
    });
  });
});
