/** Built-in executors under `up`: what they lack at a start is a fault that ends by itself, and no folder matters. */
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const FFMPEG = '[[executor]]\nname = "ffmpeg"\n';
const REAL = process.env['REELHOST_FFMPEG'] ?? '';
/** Preloaded, it widens the gap between an executor's `hello` and its tasks. */
const LATE_TASKS = `const { prototype } = require('node:net').Socket;
const { write } = prototype;
prototype.write = function (...args) {
  if (!String(args[0]).includes('register_tasks')) return write.apply(this, args);
  return Boolean(setTimeout(() => write.apply(this, args), 2000));
};`;
/** Preloaded, it leaves every second connection without an answer. */
const LOST_ANSWERS = `const { prototype } = require('node:net').Socket;
const { connect } = prototype;
let count = 0;
prototype.connect = function (...args) {
  connect.apply(this, args);
  if (++count % 2 === 0) this.write = () => true;
  return this;
};`;

function draw(owner: Owner, file: string) {
  return owner.run('run', '--', 'ffmpeg', '-f', 'lavfi', '-i', 'color', '-frames:v', '1', file);
}

async function expectDrawn(owner: Owner, file: string) {
  expect(await draw(owner, file)).toMatchObject({ code: 0 });
  expect(existsSync(join(owner.dir, file))).toBe(true);
}

function ffmpegIs(owner: Owner, expected: object) {
  return eventually(async () =>
    expect((await owner.status()).up?.parts.find(({ name }) => name === 'executor ffmpeg')).toMatchObject(expected),
  );
}

function hasTroubles(owner: Owner, ...codes: string[]) {
  return eventually(async () => expect((await owner.status()).troubles.map(({ code }) => code)).toEqual(codes));
}

describe.concurrent('a built-in executor', () => {
  test('reports a missing ffmpeg when it wakes, and the first run after the fix works', async ({ owner }) => {
    const link = join(owner.dir, 'ffmpeg');
    symlinkSync(REAL, link);
    await owner.up(`idle_stop_sec = 1\n${FFMPEG}args = ["--ffmpeg", "${link}"]\n`);
    await ffmpegIs(owner, { phase: 'standby' });
    rmSync(link);
    expect(await draw(owner, 'a.png')).toMatchObject({ code: 4, err: expect.stringContaining('does not exist') });
    await hasTroubles(owner, 'ffmpeg_unavailable');
    await ffmpegIs(owner, { phase: 'running', restarts: 0 });
    expect(await owner.run('up', '--check')).toMatchObject({ code: 0 });
    expect(await owner.run('restart', 'ffmpeg')).toMatchObject({ code: 4, out: expect.stringContaining(link) });

    mkdirSync(link);
    expect(await draw(owner, 'a.png')).toMatchObject({ code: 4, err: expect.stringContaining('is not a file') });
    rmSync(link, { recursive: true });
    symlinkSync(REAL, link);
    await expectDrawn(owner, 'a.png');
  });

  test('tells run what is wrong now, not what was wrong when it lost its ffmpeg', async ({ owner }) => {
    const install = () => owner.write('ffmpeg', `#!/bin/sh\nexec '${REAL}' "$@"\n`, 0o700);
    install();
    await owner.up(`${FFMPEG}args = ["--ffmpeg", "${owner.dir}/ffmpeg", "--sandbox", "off"]\n`);
    await expectDrawn(owner, 'a.png');
    owner.remove('ffmpeg');
    await draw(owner, 'b.png');
    await hasTroubles(owner, 'ffmpeg_unavailable');
    owner.write('ffmpeg');
    expect(await draw(owner, 'b.png')).toMatchObject({ code: 4, err: expect.stringContaining('chmod +x') });
    owner.remove('ffmpeg');
    install();
    await expectDrawn(owner, 'b.png');
  });

  test('outlasts a missing temporary folder', async ({ owner }) => {
    const keys = `env = { TMPDIR = "${owner.dir}/tmp" }\n`;
    const remotion = `[[executor]]\nname = "remotion"\nargs = ["--engine", "${owner.dir}/no-engine.sock"]\n`;
    await owner.up(`[restart]\nmax_deaths = 0\n${FFMPEG}${keys}${remotion}${keys}`);
    await hasTroubles(owner, 'executor_unavailable', 'executor_unavailable');
    expect(await owner.run('restart', 'remotion')).toMatchObject({ code: 4, out: expect.stringContaining('ENOENT') });
    const pids = await owner.pids();
    mkdirSync(join(owner.dir, 'tmp'));
    await eventually(async () => expect((await owner.status()).broker.executors).toHaveLength(2));
    await hasTroubles(owner);
    await expectDrawn(owner, 'a.png');
    expect(await owner.pids()).toEqual(pids);
  });

  test.for(['remotion', 'benchmark'])(
    '%s is not reported as restarted without a container engine',
    async (name, { owner }) => {
      await owner.up(`[[executor]]\nname = "${name}"\nargs = ["--engine", "${owner.dir}/no-engine.sock"]\n`);
      await hasTroubles(owner, 'container_unavailable');
      const restart = await owner.run('restart', name, '--wait');
      expect(restart).toMatchObject({ code: 4, out: expect.stringMatching(/takes no work: .*engine/) });
    },
  );

  test('is not reported as restarted between its hello and its fault', async ({ owner }) => {
    owner.write('late.cjs', LATE_TASKS);
    await owner.up(`${FFMPEG}env = { TMPDIR = "${owner.dir}/tmp", NODE_OPTIONS = '-r "${owner.dir}/late.cjs"' }\n`);
    await hasTroubles(owner, 'executor_unavailable');
    const restart = await owner.run('restart', 'ffmpeg', '--wait');
    expect(restart).toMatchObject({ code: 4, out: expect.stringContaining('ENOENT') });
  });

  test('is not reported as restarted because a request for its fault timed out', async ({ owner }) => {
    owner.write('lost.cjs', LOST_ANSWERS);
    await owner.up(`${FFMPEG}env = { TMPDIR = "${owner.dir}/tmp" }\n`);
    await hasTroubles(owner, 'executor_unavailable');
    const restart = owner.spawn(
      'sh',
      '-c',
      'NODE_OPTIONS="$NODE_OPTIONS -r ./lost.cjs" reelhost restart ffmpeg --wait',
    );
    expect(await restart.ended).toMatchObject({ code: 4, out: expect.stringContaining('ENOENT') });
  });

  test('keeps its relative paths, and works after the folder of up is gone', async ({ owner }) => {
    symlinkSync(REAL, join(owner.dir, 'ffmpeg'));
    mkdirSync(join(owner.dir, 'tmp'));
    mkdirSync(join(owner.dir, 'x'));
    owner.configure(`idle_stop_sec = 1\n${FFMPEG}args = ["--ffmpeg=../ffmpeg"]\nenv = { TMPDIR = "../tmp" }\n`);
    await owner.spawn('sh', '-c', 'cd x && exec reelhost up').says('executor.ready');
    rmSync(join(owner.dir, 'x'), { recursive: true });
    await ffmpegIs(owner, { phase: 'standby' });
    await expectDrawn(owner, 'a.png');
    await owner.ok('submit', '--wait', '--', 'true');
    await owner.ok('restart', 'broker');
    await expectDrawn(owner, 'b.png');
  });

  test('reports a missing --ca-file at a wake, and works once it is back', async ({ owner }) => {
    const install = () => owner.write('ca.pem', rootCertificates[0], 0o600);
    install();
    await owner.up(`idle_stop_sec = 1\n${FFMPEG}args = ["--ca-file", "${owner.dir}/ca.pem"]\n`);
    await ffmpegIs(owner, { phase: 'standby' });
    owner.remove('ca.pem');
    expect(await draw(owner, 'a.png')).toMatchObject({ code: 4, err: expect.stringMatching(/ca\.pem.*restore/s) });
    expect(await owner.run('up', '--check')).toMatchObject({ code: 78, err: expect.stringContaining('ca.pem') });
    install();
    await expectDrawn(owner, 'a.png');
  });

  test('takes a relative path in any variable from the folder of up', async ({ owner }) => {
    owner.write('preload.cjs', "require('node:fs').writeFileSync('preloaded', '');");
    await owner.up(`${FFMPEG}env = { NODE_OPTIONS = "--require ./preload.cjs" }\n`);
    await expectDrawn(owner, 'a.png');
    expect(existsSync(join(owner.dir, 'preloaded'))).toBe(true);
  });

  test('wakes after its working_dir is gone', async ({ owner }) => {
    symlinkSync(REAL, join(owner.dir, 'ffmpeg'));
    mkdirSync(join(owner.dir, 'x'));
    await owner.up(`idle_stop_sec = 1\n${FFMPEG}working_dir = "${owner.dir}/x"\nargs = ["--ffmpeg=../ffmpeg"]\n`);
    await ffmpegIs(owner, { phase: 'standby' });
    rmSync(join(owner.dir, 'x'), { recursive: true });
    await expectDrawn(owner, 'a.png');
  });

  test('resolves .. against the target of a symlinked working_dir', async ({ owner }) => {
    mkdirSync(join(owner.dir, 'app/x'), { recursive: true });
    symlinkSync(REAL, join(owner.dir, 'app/ffmpeg'));
    symlinkSync('app/x', join(owner.dir, 'x'));
    await owner.up(`${FFMPEG}working_dir = "${owner.dir}/x"\nargs = ["--ffmpeg=../ffmpeg"]\n`);
    await expectDrawn(owner, 'a.png');
  });

  test('on a host started on demand gives run its reason, and the next run its own variables', async ({ owner }) => {
    Object.assign(owner.env, { REELHOST_FFMPEG: '/nowhere/ffmpeg' });
    expect(await draw(owner, 'a.png')).toMatchObject({ code: 4, err: expect.stringContaining('/nowhere/ffmpeg') });
    await owner.ok('submit', '--wait', '--', 'true');
    Object.assign(owner.env, { REELHOST_FFMPEG: REAL });
    await expectDrawn(owner, 'a.png');
  });
});

test("run does not wait for the next start of an owner's ffmpeg executor that has exited with 78", async ({
  owner,
}) => {
  const up = await owner.up(`${FFMPEG}command = ["sh", "-c", "exit 78"]\n`);
  await up.says('up.part_restarts');
  expect(await draw(owner, 'a.png')).toMatchObject({ code: 4 });
  // A run that waits out its minute sees a second restart.
  const part = (await owner.status()).up?.parts.find(({ name }) => name === 'executor ffmpeg');
  expect(part?.restarts).toBeLessThan(2);
});

test('a task keeps its relative program and its folder if the folder of the configuration is gone at a wake', async ({
  owner,
}) => {
  const folder = join(owner.dir, 'etc');
  mkdirSync(folder, { mode: 0o700 });
  owner.write('etc/x.sh', '#!/bin/sh\ntest -e c.toml\n', 0o700);
  owner.write('etc/c.toml', 'idle_stop_sec = 1\n[[task]]\nname = "t"\ncommand = ["./x.sh"]\n', 0o600);
  await owner.start('up', '--config', join(folder, 'c.toml')).says('executor.ready');
  await eventually(async () =>
    expect((await owner.status()).up?.parts.find(({ name }) => name === 'task t')?.phase).toBe('standby'),
  );
  renameSync(folder, `${folder}.away`);
  expect((await owner.ended(await owner.enqueue('t', {}))).error.message).toContain(folder);
  renameSync(`${folder}.away`, folder);
  expect((await owner.ended(await owner.enqueue('t', {}))).state).toBe('completed');
});

test('a task resolves .. against the target of a symlinked configuration folder', async ({ owner }) => {
  mkdirSync(join(owner.dir, 'app/etc'), { recursive: true, mode: 0o700 });
  symlinkSync('app/etc', join(owner.dir, 'etc'));
  owner.write('app/x.sh', '#!/bin/sh\n', 0o700);
  owner.write('etc/c.toml', '[[task]]\nname = "t"\ncommand = ["../x.sh"]\n', 0o600);
  await owner.start('up', '--config', join(owner.dir, 'etc/c.toml')).says('executor.ready');
  expect(await owner.ended(await owner.enqueue('t', {}))).toMatchObject({ state: 'completed' });
});
