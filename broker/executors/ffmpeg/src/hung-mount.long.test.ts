/** Local jobs on a FUSE mount that may hang. The CLI's hung-share.long.test.ts hangs it under running ones. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { copyFileSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileMark, LOCAL_RUN_TASK, writeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { BrokerHome, FaultyDisk, requires, Scope, spawnReelhost, until } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, expect, test } from 'vitest';

const scope = new Scope();
afterAll(() => scope.close());

async function startExecutor(cwd, flag) {
  const home = scope.use(new BrokerHome());
  await home.start();
  const client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
  spawnReelhost(scope, ['executor', 'ffmpeg', '--socket', home.socket, flag]);
  const submit = (line, more = {}) => {
    const jobId = randomBytes(16).toString('hex');
    const order = { schema: 'reelhost.run/1', argv: line.split(' '), cwd, unchecked: false, umask: 0o022, ...more };
    writeLocalOrder(stateDirOf(client.terms), jobId, order);
    return client.enqueue({ task: LOCAL_RUN_TASK, args: {}, id: jobId, timeoutMs: 600_000 });
  };
  return { client, submit };
}

test.runIf(requires('faulty-disk', 'system-ffmpeg'))(
  'a hung mount holds up only the encodes that use it, which can be cancelled',
  { timeout: 180_000 },
  async () => {
    const disk = await FaultyDisk.mount(scope);
    const nas = disk.dir;
    const cwd = await scope.tempDir('local');
    execFileSync('ffmpeg', '-v error -f lavfi -i testsrc2=size=64x64:duration=0.2 in.mp4'.split(' '), { cwd });
    copyFileSync(join(cwd, 'in.mp4'), join(disk.backing, 'in.mp4'));
    symlinkSync(`${nas}/in.mp4`, join(cwd, 'link.mp4'));
    writeFileSync(join(cwd, 'list.txt'), `file '${nas}/a/../in.mp4'\n`);
    writeFileSync(join(cwd, 'graph.txt'), `subtitles=${nas}/a.srt`);
    const found = { path: `${nas}/in.mp4`, mark: fileMark(`${nas}/in.mp4`), results: [], outFolder: cwd };
    const { client, submit } = await startExecutor(cwd, '--concurrency=16');

    disk.freeze();
    scope.defer('hang', async () => disk.thaw());
    const waitingJob = await submit(`-i ${nas}/in.mp4 -c copy ${nas}/late.mp4`);
    const stuck = await Promise.all([
      submit('-i link.mp4 a.mp4'),
      submit(`-i in.mp4 ${nas}/new/a.mp4`),
      submit('-i in.mp4 a.mp4', { cwd: nas }),
      submit('-i in.mp4 a.mp4', { cwd: nas, unchecked: true }),
      submit('-f concat -safe 0 -i list.txt a.mp4'),
      submit(`-i in.mp4 -vf subtitles=${nas}/a.srt a.mp4`),
      submit('-i in.mp4 -filter_complex_script graph.txt a.mp4'),
      submit(`-i ${nas}/in.mp4 a.mp4`, { preset: { name: 'web-1080p' } }),
      submit(`-i ${nas}/in.mp4 a.mp4`, { found }),
      submit(`-i ${nas}/in.mp4 -c:v libx264 a.mp4`, { chunkSec: 1 }),
    ]);
    const local = await submit(`-i in.mp4 -c copy -metadata comment=${nas}/a local.mp4`);
    expect(await local.outcome).toMatchObject({ result: { outputs: [{ path: join(cwd, 'local.mp4') }] } });
    for (const job of stuck) expect((await client.status(job.jobId)).state).toBe('executing');
    const ends = await Promise.all(stuck.map((job) => job.cancel({ waitMs: 20_000 })));
    expect(ends.map(({ stopped }) => stopped)).not.toContain(false);

    disk.thaw();
    expect((await waitingJob.outcome).state).toBe('completed');
    expect(readdirSync(nas).sort()).toEqual(['in.mp4', 'late.mp4']);
    expect(statSync(`${nas}/late.mp4`).size).toBe(statSync(`${nas}/in.mp4`).size);
  },
);

test.runIf(requires('faulty-disk', 'system-ffmpeg'))(
  'only a child process lists the folder of a running encode on a mount, and the limit of files still holds',
  { timeout: 180_000 },
  async () => {
    const disk = await FaultyDisk.mount(scope);
    const { submit } = await startExecutor(disk.dir, '--session-max-files=100');
    const job = await submit('-re -f lavfi -i testsrc2=size=32x32:rate=2 -c:v mpeg4 endless.avi');
    const findOutput = () => readdirSync(disk.backing, { recursive: true }).find((name) => `${name}`.endsWith('.avi'));
    await until(() => findOutput() !== undefined, { timeoutMs: 60_000 });

    // The disk names the program of a call only if that call fails.
    const programs = new Set();
    await until(
      async () => {
        for (const { failed, program } of await disk.heal()) if (failed) programs.add(program);
        await disk.fail({ call: 'readdir', lasting: true });
        return programs.size > 0;
      },
      { timeoutMs: 60_000 },
    );
    await disk.heal();
    expect([...programs]).toEqual(['find']);

    const output = join(disk.backing, `${findOutput()}`);
    for (let n = 0; n < 100; n += 1) writeFileSync(`${output}.${n}`, '');
    expect(await job.outcome).toMatchObject({ error: { details: { reason: 'too_many_files' } } });
  },
);
