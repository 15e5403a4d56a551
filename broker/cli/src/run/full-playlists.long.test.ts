/** HLS and DASH on a second disk that fills, where ffmpeg exits with 0 and logs nothing. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ChunkHost } from '../../tests/chunk-host.js';

const DISK_BYTES = 8 << 20;
const SPACE_BYTES = 400_000;
/** About 1 MB. */
const PADDED = '-c:v libx264 -g 25 -b:v 2M -minrate 2M -maxrate 2M -bufsize 100k -nal-hrd cbr -an';

for (const [type, mount, build] of [
  ['ext4', 'loop-mount', 'system-ffmpeg'],
  ['tmpfs', 'mount', 'current-ffmpeg'],
] as const)
  describe.runIf(requires(mount, 'system-ffmpeg', build))(`on a nearly full ${type}, with the ${build}`, () => {
    const scope = new Scope();
    let host: ChunkHost;
    const run = async (line: string): Promise<unknown> => {
      const { code, out } = await host.reelhost(`run --json -- -y ${line}`);
      return { ...JSON.parse(out), code };
    };
    const digestOf = (name: string): string =>
      createHash('sha256')
        .update(readFileSync(host.path(`out/v/${name}`)))
        .digest('hex');
    const contents = (): string[][] => readdirSync(host.path('out/v')).map((name) => [name, digestOf(name)]);

    beforeAll(async () => {
      host = scope.use(new ChunkHost());
      if (build === 'current-ffmpeg') host.env['REELHOST_FFMPEG'] = process.env['REELHOST_CURRENT_FFMPEG'];
      const [image, disk, filler] = [host.path('image'), host.path('out'), host.path('out/filler')];
      if (type === 'ext4') execFileSync('mkfs.ext4', ['-q', '-m', '0', image, `${DISK_BYTES >> 20}M`]);
      execFileSync('mount', ['-t', type, '-o', type === 'ext4' ? 'loop' : `size=${DISK_BYTES}`, image, disk]);
      scope.defer('mount', () => void execFileSync('umount', ['-l', disk]));
      mkdirSync(host.path('out/v'));
      host.makeVideo('small.mp4', 4);
      host.ffmpeg(...`-i small.mp4 ${PADDED} in.mkv`.split(' '));
      expect(await run('-i in.mkv -c copy out/v/a.m3u8')).toMatchObject({ code: 0 });
      execFileSync('fallocate', ['-l', String(SPACE_BYTES), host.path('out/room')]);
      const fill = spawnSync('dd', ['if=/dev/zero', `of=${filler}`, 'bs=4k']);
      expect(fill.status).toBe(1);
      rmSync(host.path('out/room'));
      execFileSync('sync', ['-f', disk]);
    });
    afterAll(() => scope.close());

    it('delivers a single file that barely fits', async () => {
      expect(await run('-i small.mp4 -c copy out/one.mp4')).toMatchObject({ code: 0 });
      expect(await host.differences('small.mp4', 'out/one.mp4')).toEqual([]);
    });

    // Each segment must fit by itself, or the kernel's limit on file size ends ffmpeg first.
    it.each([
      '-hls_time 1 out/v/a.m3u8',
      '-seg_duration 1 out/v/a.mpd',
      '-hls_time 1 -f hls out/v/a.list',
      '-map 0 -f tee [hls_time=1]out/v/a.m3u8',
      // The work folder is beside the first output, so the disk fills while the segments are copied to it.
      'first.mkv -c copy -hls_time 1 out/v/a.m3u8',
    ])('fails %s, and replaces nothing', async (output) => {
      const before = contents();
      expect(await run(`-i in.mkv -c copy ${output}`)).toMatchObject({ code: 1, error: { type: 'disk_full' } });
      expect(contents()).toEqual(before);
    });
  });
