/** Each kind of encode on a disk that fails, in the sandbox. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { requires, Scope, spawnReelhost, TestFleet } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { FaultyEncodes } from '../../tests/faulty-encodes.js';

const PRESET = '--preset small-720p disk/in.mkv';
const CHUNKED = '--chunk 2s -- -i disk/in.mkv -c:v libx264';
const failed = (type: string, text: RegExp) => ({ error: { type, message: expect.stringMatching(text) } });
const noted = (text: RegExp) => ({
  code: 0,
  notices: expect.arrayContaining([expect.objectContaining({ message: expect.stringMatching(text) })]),
});

for (const build of ['system-ffmpeg', 'current-ffmpeg'] as const)
  describe.runIf(requires('faulty-disk', 'system-ffmpeg', build))(`with the ${build}`, () => {
    let host: FaultyEncodes;
    beforeAll(() => {
      host = new FaultyEncodes('[[executor]]\nname = "ffmpeg"\nargs = ["--concurrency", "1"]\n');
      if (build === 'current-ffmpeg') host.env['REELHOST_FFMPEG'] = process.env['REELHOST_CURRENT_FFMPEG'];
      return host.mount();
    });
    afterAll(() => host.close());

    /** For each time that the last run has read through the whole input, a fault at three quarters of it. */
    function lateReads() {
      const faults = [];
      let [all, sinceOpen] = [0, 0];
      for (const { call } of host.calls.filter(({ path }) => path.endsWith('in.mkv'))) {
        if (call === 'open') sinceOpen = 0;
        if (call !== 'read') continue;
        [all, sinceOpen] = [all + 1, sinceOpen + 1];
        if (sinceOpen === 24) faults.push({ call, path: /in\.mkv$/, nth: all, error: 'ENOTCONN' });
      }
      return faults;
    }

    it('fails a concat list and a sequence of pictures', async () => {
      host.ffmpeg(...'-i small.mp4 -frames:v 12 backing/p%02d.png'.split(' '));
      writeFileSync(host.path('list.txt'), 'file disk/in.mkv\nfile disk/in.mkv\n');
      const list = await host.run('-- -f concat -i list.txt -c copy', { call: 'read', nth: 50, lasting: true });
      expect(list).toMatchObject(failed('disk_unavailable', /^cannot read list.txt: .*EIO/));
      const pictures = await host.run('-- -i disk/p%02d.png', {
        call: 'read',
        path: /p11/,
        lasting: true,
        error: 'ESTALE',
      });
      expect(pictures).toMatchObject(failed('disk_unavailable', /^cannot read disk\/p%02d.png: .*ESTALE/));
    });

    it('names the input if the validator or a probe cannot read it', async () => {
      const fault = { call: 'read', lasting: true, error: 'ESTALE' };
      expect(await host.run(PRESET, fault)).toMatchObject(failed('disk_unavailable', /access \S+in.mkv: .*ESTALE/));
      expect(await host.run(PRESET, { ...fault, nth: 3 })).toMatchObject(failed('disk_unavailable', /read \S+in.mkv/));
    });

    it('does not blame the disk for a cut file, a corrupt entry of a list or a title', async () => {
      const bytes = readFileSync(host.path('backing/in.mkv'));
      writeFileSync(host.path('head.mkv'), bytes.subarray(0, 400));
      expect(await host.run('-- -i head.mkv')).toMatchObject({ error: { type: 'ffmpeg_failed' } });
      writeFileSync(host.path('cut.mkv'), bytes.subarray(0, 500_000));
      const title = 'title=\ncut.mkv: Input/output error\nError closing file disk/out.mp4: Input/output error';
      expect(await host.reelhost('run -- -y -i cut.mkv -metadata', title, 'disk/out.mp4')).toMatchObject({ code: 0 });
      writeFileSync(host.path('cut.mp4'), readFileSync(host.path('small.mp4')).subarray(0, 2_000));
      writeFileSync(host.path('list.txt'), 'file small.mp4\nfile cut.mp4\n');
      expect(await host.run('-- -f concat -i list.txt')).toMatchObject(noted(/ffmpeg reported errors/));
    });

    it('tells cut GSM, AAC and Musepack files from unreadable ones', async () => {
      const gsm = Buffer.alloc(33 * 9_000, Buffer.from('d0'.padEnd(66, '0'), 'hex'));
      writeFileSync(host.path('backing/whole.gsm'), gsm);
      writeFileSync(host.path('backing/cut.gsm'), gsm.subarray(0, -5));
      host.ffmpeg('-i', 'small.mp4', '-c', 'copy', 'whole.aac');
      const aac = readFileSync(host.path('whole.aac'));
      writeFileSync(host.path('cut 1.AAC'), Buffer.concat([aac, aac.subarray(0, 3)]));
      // The header announces 200 frames, and each frame of 32 bytes begins with its length in bits.
      const header = Buffer.from('4d502b07c8'.padEnd(48, '0'), 'hex');
      const frames = Buffer.alloc(3_210, Buffer.from('c00e'.padEnd(64, '0'), 'hex'));
      writeFileSync(host.path('cut.mpc'), Buffer.concat([header, frames]));
      const copy = '-map 0 -map 1 -c copy -f framecrc';
      const words = `${copy} -map 2 cut.crc`.split(' ');
      const cut = await host.reelhost('run -- -v error -i disk/cut.gsm -i cut.mpc -i', 'cut 1.AAC', ...words);
      expect(cut).toMatchObject({ code: 0 });
      expect(readFileSync(host.path('cut.crc'), 'utf8').split('\n0,').slice(1)).toHaveLength(8_999);

      // Later releases word a read error within a GSM frame as "Invalid data".
      if (build !== 'system-ffmpeg') return;
      for (const [name, lasting] of Object.entries({ 'cut.gsm': true, 'whole.gsm': false })) {
        const end = await host.run(`-- -i cut.mpc -i disk/${name} ${copy}`, { call: 'read', nth: 7, lasting });
        expect(end).toMatchObject(failed('disk_unavailable', /^cannot read \S+gsm: .*EIO/));
      }
    });

    it.each([
      ['EIO', 'disk_unavailable'],
      ['ENOSPC', 'disk_full'],
      ['EPERM', 'ffmpeg_failed'],
    ])('blames the output of a preset for %s, as %s', async (error, type) => {
      const end = await host.run(`--allow-damaged ${PRESET}`, { call: 'write', nth: 2, lasting: true, error });
      expect(end).toMatchObject(failed(type, /disk\/out.mp4/));
      expect(host.isReplaced).toBe(false);
    });

    it.each([
      ['fsync', 'disk_full', /no space is left on the disk of \S+disk$/],
      ['mkdir', 'output_folder', /\(EDQUOT\)/],
    ])('reports a quota at %s as %s', async (call, type, message) => {
      expect(await host.run(PRESET, { call, lasting: true, error: 'EDQUOT' })).toMatchObject({
        error: { type, message: expect.stringMatching(message) },
      });
      expect(host.isReplaced).toBe(false);
    });

    it.each([
      ['segment', 'write', 'ENOSPC', 'disk_full'],
      ['segment', 'write', 'EIO', 'disk_unavailable'],
      ['hls', 'create', 'EIO', 'ffmpeg_failed'],
    ])('fails the %s muxer whose %s meets %s, as %s', async (muxer, call, error, type) => {
      const isHls = muxer === 'hls';
      await host.disk.fail({ call, path: isHls ? /s1\.ts/ : /s0\.ts/, lasting: true, error });
      const output = `-f ${muxer} disk/${isHls ? 's.m3u8' : 's%d.ts'}`;
      const { out } = await host.reelhost(`run --json -- -i small.mp4 -c:v libx264 -g 25 ${output}`);
      await host.disk.heal();
      expect(JSON.parse(out)).toMatchObject({ error: { type } });
    });

    it.each([
      ['EIO', 'disk_unavailable'],
      ['EDQUOT', 'disk_full'],
    ])('fails a playlist whose disk rejects writes with %s, as %s', async (error, type) => {
      await host.disk.fail({ call: 'write', lasting: true, error });
      const { out } = await host.reelhost('run --json -- -y -i small.mp4 -c copy disk/lost.m3u8');
      await host.disk.heal();
      expect(JSON.parse(out)).toMatchObject({ error: { type } });
      expect(existsSync(host.path('backing/lost.m3u8'))).toBe(false);
    });

    it('copies a cut recording to HLS if bare ffmpeg does', async () => {
      const packets = (name: string): { pos: string }[] => {
        const words = '-v quiet -select_streams v -show_entries packet=pos -of json'.split(' ');
        return JSON.parse(execFileSync('ffprobe', [...words, host.path(name)], { encoding: 'utf8' })).packets;
      };
      host.ffmpeg(...'-i backing/in.mkv -c copy whole.flv'.split(' '));
      const bytes = readFileSync(host.path('whole.flv'));
      writeFileSync(host.path('cut.flv'), bytes.subarray(0, Number(packets('whole.flv')[60].pos) + 100));
      const { code, out, err } = await host.reelhost('run --json -- -i cut.flv -c copy cut.m3u8');
      const end = { ...JSON.parse(out), code };
      expect(err).toMatch(/Error writing trailer.*: Invalid data/);
      // Later releases exit with an error themselves.
      if (build !== 'system-ffmpeg') return expect(end).toMatchObject({ error: { type: 'ffmpeg_failed' } });
      expect(end).toMatchObject(noted(/ffmpeg reported errors/));
      expect(readFileSync(host.path('cut.m3u8'), 'utf8')).toContain('#EXT-X-ENDLIST');
      expect(packets('cut.m3u8')).toHaveLength(60);
    });

    it('reports a gap in a sequence of pictures, and nothing for a whole one', async () => {
      host.ffmpeg(...'-i small.mp4 -frames:v 10 g%02d.png'.split(' '));
      expect(JSON.stringify(await host.run('-- -i g%02d.png'))).not.toContain('ffmpeg_errors');
      expect(host.isReplaced).toBe(true);
      rmSync(host.path('g06.png'));
      const expected = build === 'system-ffmpeg' ? failed('disk_unavailable', /allow-damaged/) : noted(/g06\.png/);
      expect(await host.run('-- -i g%02d.png')).toMatchObject(expected);
    });

    // Later releases do not log this error.
    if (build === 'system-ffmpeg')
      it('fails a movie filter that meets a read error', async () => {
        const end = await host.run('-- -filter_complex movie=disk/in.mkv', { call: 'read', nth: 20, lasting: true });
        expect(end).toMatchObject(failed('disk_unavailable', /movie filter: .*EIO/));
      });

    it('keeps finished chunks for a retry', async () => {
      const end = await host.run(`--chunk 2s ${PRESET}`, { call: 'write', path: /joined/, lasting: true });
      expect(end).toMatchObject(failed('disk_unavailable', /finished chunks are kept/));
      expect(host.keptChunks).toHaveLength(2);
      await host.reelhost(`retry ${end.id}`);
      expect(await host.reelhost(`wait ${end.id}`)).toMatchObject({ code: 0 });
      expect(await host.differences('backing/in.mkv', 'backing/out.mp4')).toEqual([]);
    });

    it('fails at a read error of the audio step, or encodes in one piece if damage is allowed', async () => {
      await host.run(CHUNKED);
      // The first pass lists the packets.
      const [, audio] = lateReads();
      expect(await host.run(`--allow-damaged ${CHUNKED}`, audio)).toMatchObject(noted(/one piece: the audio step/));
      expect(await host.run(CHUNKED, audio)).toMatchObject(failed('disk_unavailable', /cannot read \S+in.mkv/));
      expect(host.isReplaced).toBe(false);
    });
  });

describe.runIf(requires('faulty-disk', 'system-ffmpeg'))('a fleet job', () => {
  const scope = new Scope();
  let host: FaultyEncodes;
  let flags: string;
  const isRead = ({ call, path }) => call === 'read' && path.endsWith('in.mkv');
  const fault = { call: 'read', path: /in\.mkv$/, lasting: true, error: 'ENOTCONN' };

  beforeAll(async () => {
    host = scope.use(new FaultyEncodes());
    await host.mount();
    const fleet = await TestFleet.start(scope, {
      flags: ['--tls-own', '--public-host', '127.0.0.1', '--state-dir', host.path('g')],
    });
    host.env['REELHOST_TOKEN'] = fleet.token;
    spawnReelhost(scope, ['up', '--config', host.path('g/worker.toml')], { env: { REELHOST_HOME: fleet.dir } });
    flags = `--gateway ${fleet.url} --ca-file ${host.path('g/authority.pem')}`;
  }, 120_000);
  afterAll(() => scope.close());

  it('fails if a part cannot be cut', async () => {
    const chunked = `${flags} ${CHUNKED} -an`;
    const unwritten = await host.run(chunked, { call: 'write', path: /part-/, lasting: true });
    expect(unwritten).toMatchObject(failed('disk_unavailable', /cannot write \S+part-/));
    const firstCut = host.calls.findIndex(({ call, path }) => call === 'create' && path.includes('part-'));
    const unread = await host.run(chunked, { ...fault, nth: host.calls.slice(0, firstCut).filter(isRead).length + 2 });
    expect(unread).toMatchObject(failed('disk_unavailable', /in.mkv: .*ENOTCONN/));
  });
});
