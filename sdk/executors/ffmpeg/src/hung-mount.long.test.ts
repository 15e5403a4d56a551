/** Local jobs that start while their FUSE mount hangs. The CLI's hung-share.long.test.ts covers running ones. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { copyFileSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stateDirOf } from '@reelhost/daemon/internal';
import { fileMark, LOCAL_RUN_TASK, writeLocalOrder } from '@reelhost/daemon/local-run';
import { BrokerHome, FaultyDisk, requires, Scope, spawnReelhost } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, expect, test } from 'vitest';

const scope = new Scope();
afterAll(() => scope.close());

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
    const home = scope.use(new BrokerHome());
    await home.start();
    const client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
    spawnReelhost(scope, ['executor', 'ffmpeg', '--socket', home.socket, '--concurrency=16']);
    const submit = (line, more = {}) => {
      const jobId = randomBytes(16).toString('hex');
      const order = { schema: 'reelhost.run/1', argv: line.split(' '), cwd, unchecked: false, umask: 0o022, ...more };
      writeLocalOrder(stateDirOf(client.terms), jobId, order);
      return client.enqueue({ task: LOCAL_RUN_TASK, args: {}, id: jobId, timeoutMs: 600_000 });
    };

    disk.freeze();
    scope.defer('hang', async () => disk.thaw());
    const patient = await submit(`-i ${nas}/in.mp4 -c copy ${nas}/late.mp4`);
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
    expect((await patient.outcome).state).toBe('completed');
    expect(readdirSync(nas).sort()).toEqual(['in.mp4', 'late.mp4']);
    expect(statSync(`${nas}/late.mp4`).size).toBe(statSync(`${nas}/in.mp4`).size);
  },
);
