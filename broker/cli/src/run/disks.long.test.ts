/** `run` and `watch` on real exFAT and on a mount that refuses `chmod`, with each sandbox. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { copyBeforeJob } from '@reelhost/daemon/kept/task-copies';
import { settleCopies } from '@reelhost/daemon/kept/task-settling';
import { WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import { keptTexts, requires, Scope, TestFleet } from '@reelhost/fixtures/harness';
import { preloadFfmpeg } from '@reelhost/fixtures/media';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { User } from '../../tests/user.js';

vi.setConfig({ testTimeout: 240_000, hookTimeout: 120_000 });
const programs = new Scope();
afterAll(() => programs.close());
const PRELOADED = await preloadFfmpeg(programs);
const FRAMES = 20;
const HLS = '-c copy -f hls -hls_time 1 -hls_segment_filename hls/parts/%d.ts -hls_base_url parts/ hls/index.m3u8';
const SANDBOXES = { bubblewrap: ['bubblewrap'], landlock: ['landlock'], none: [] } as const;

const shell = (cwd: string, script: string): string =>
  execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8', stdio: 'pipe' });
const framesOf = (path: string): number => {
  const argv = '-v error -select_streams v:0 -count_packets -show_entries stream=nb_read_packets -of csv=p=0';
  return Number.parseInt(execFileSync('ffprobe', [...argv.split(' '), path], { encoding: 'utf8' }), 10);
};

/** A user whose host has this sandbox, with an exFAT volume and a drive without `chmod`. */
class DiskUser extends User {
  readonly #mounts: string[] = [];

  prepare(sandbox: string): void {
    if (sandbox === 'none') Object.assign(this.env, PRELOADED, { REELHOST_SANDBOX: 'off' });
    if (sandbox === 'landlock') {
      this.write('sandboxes/bwrap', '#!/bin/sh\nexit 1\n', 0o700);
      symlinkSync(join(process.env['REELHOST_LANDLOCK_PATH'] ?? '/usr/bin', 'setpriv'), this.at('sandboxes/setpriv'));
      Object.assign(this.env, { REELHOST_SANDBOX_PATH: this.at('sandboxes') });
    }
    shell(this.dir, 'mkdir exfat drive behind; truncate -s 64M image; mkfs.exfat image');
    // A device that is in use is detached when it is unmounted.
    shell(this.dir, 'loop=$(losetup -f --show image); trap "losetup -d $loop" EXIT; mount.exfat-fuse "$loop" exfat');
    this.#mounts.push('exfat');
    shell(this.dir, 'bindfs --chmod-deny --chown-deny --chgrp-deny behind drive');
    this.#mounts.push('drive');
    shell(
      this.dir,
      'ffmpeg -f lavfi -i testsrc2=s=64x64:r=10:d=2 -f lavfi -i sine=d=0.1,apad=whole_dur=2 -g 5 Clip.MP4',
    );
    shell(this.dir, 'cat Clip.MP4 >exfat/Clip.MP4; cat Clip.MP4 >drive/Clip.MP4');
  }

  at(...names: string[]): string {
    return join(this.dir, ...names);
  }

  sh(folder: string, script: string): ReturnType<User['run']> {
    return this.spawn('sh', '-ec', `cd ${folder}; ${script}`).ended;
  }

  /** The standard output of a script that must succeed. */
  async succeeds(folder: string, script: string): Promise<string> {
    const { code, out, err } = await this.sh(folder, script);
    expect(code, out + err).toBe(0);
    return out;
  }

  override async leave(): Promise<void> {
    await this.run('stop', '--now', '--wait');
    // Another test's mount namespace can keep a copy of a mount on top, and so keep this one busy.
    for (const name of this.#mounts) shell(this.dir, `umount -l ${name}`);
    await super.leave();
  }
}

for (const [sandbox, needs] of Object.entries(SANDBOXES)) {
  describe.runIf(requires('fuse-disks', 'loop-mount', 'system-ffmpeg', ...needs))(`sandbox ${sandbox}`, () => {
    let user: DiskUser;
    beforeAll(async () => {
      user = new DiskUser();
      user.prepare(sandbox);
      // As under the service, the host's umask is not the user's.
      const out = await user.succeeds('.', 'umask 077; reelhost run --json -- -i Clip.MP4 -c copy clip.mp4');
      expect(JSON.parse(out).sandbox).toBe(sandbox);
    });
    afterAll(() => user.leave());

    it('keeps Clip.MP4 and clip.mp4 apart on a disk that does, also beside an output on exFAT', async () => {
      await user.succeeds('.', 'reelhost run -- -y -i Clip.MP4 -c copy exfat/first.mp4 -frames:v 3 clip.mp4');
      const counts = ['Clip.MP4', 'exfat/first.mp4', 'clip.mp4'].map((name) => framesOf(user.at(name)));
      expect(counts).toEqual([FRAMES, FRAMES, 3]);
    });

    it.each(['exfat', 'drive'])('writes several outputs and HLS on %s', async (disk) => {
      const { code, err } = await user.sh(disk, `reelhost run -- -i Clip.MP4 -c copy a.mkv -c copy sub/b.mkv ${HLS}`);
      expect(code, err).toBe(0);
      expect(err).toContain("from 'Clip.MP4':");
      expect(err).not.toContain('could not get');
      for (const name of ['a.mkv', 'sub/b.mkv', 'hls/index.m3u8']) {
        expect(framesOf(user.at(disk, name))).toBe(FRAMES);
        expect(statSync(user.at(disk, name)).mode & 0o777).toBe(disk === 'exfat' ? 0o777 : 0o644);
      }
    });

    it('reads lists, pictures, subtitles and attachments on exFAT as bare ffmpeg does', async () => {
      user.write('exfat/list.txt', "file 'Clip.MP4'\n");
      user.write('exfat/a b.srt', '1\n00:00:00,000 --> 00:00:02,000\nHello\n');
      shell(user.at('exfat'), 'mkdir png; ffmpeg -i Clip.MP4 -frames:v 2 png/%d.png');
      const inputs = `-f concat -i list.txt -pattern_type glob -i 'png/*.png'`;
      const graph = `-filter_complex "[0][1]hstack,subtitles='a b.srt'" -an -c:v ffv1`;
      const words = `${inputs} ${graph} -attach list.txt -metadata:s:t mimetype=text/plain -fflags +bitexact`;
      await user.succeeds('exfat', `reelhost run -- ${words} ours.mkv; ffmpeg -nostdin ${words} bare.mkv`);
      expect(readFileSync(user.at('exfat/ours.mkv'))).toEqual(readFileSync(user.at('exfat/bare.mkv')));
    });

    it('runs a preset in chunks, and a watched folder, on exFAT', async () => {
      const chunked = await user.succeeds(
        'exfat',
        'reelhost run --json --preset web-1080p --chunk 1s Clip.MP4 web.mp4',
      );
      expect(JSON.parse(chunked).chunks).toBe(2);
      const watch = 'reelhost watch in --out IN/DONE --subfolders --once --settle 100ms --preset web-1080p';
      const events = await user.succeeds('exfat', `mkdir -p in/done; cat Clip.MP4 >in/new.mp4; ${watch}`);
      expect(events.match(/"event": ?"begins"/g)).toHaveLength(1);
      expect(['web.mp4', 'in/done/new.mp4'].map((name) => framesOf(user.at('exfat', name)))).toEqual([FRAMES, FRAMES]);
      expect(readdirSync(user.at('exfat')).filter((name) => name.startsWith('.'))).toEqual([]);
    });

    it('never replaces an input on exFAT under another spelling', async () => {
      mkdirSync(user.at('exfat/dcim'));
      await user.succeeds('exfat', 'cat Clip.MP4 >dcim/É0.ts; reelhost run -- -i dcim/É0.ts -c copy DCIM/b.mp4');
      for (const words of ['dcim/É0.ts -c copy DCIM/é0.TS', '"$PWD/dcim/É0.ts" -c copy -f segment dcim/é%d.ts']) {
        const { code, err } = await user.sh('exfat', `reelhost run -- -y -i ${words}`);
        expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining('would overwrite the input') });
      }
      expect(readFileSync(user.at('exfat/dcim/É0.ts'))).toEqual(readFileSync(user.at('Clip.MP4')));
    });

    it('lets no segment replace an input, but rewrites an image sequence in place', async () => {
      shell(user.dir, 'cat Clip.MP4 >s0.ts; ln -s s0.ts link.ts; ffmpeg -i Clip.MP4 -frames:v 2 f%d.png');
      for (const input of ['"$PWD/s0.ts"', 'link.ts']) {
        const { code, err } = await user.sh('.', `reelhost run -- -i ${input} -c copy -f segment s%d.ts`);
        expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining('would overwrite the input') });
      }
      expect(readFileSync(user.at('s0.ts'))).toEqual(readFileSync(user.at('Clip.MP4')));
      const before = readFileSync(user.at('f1.png'));
      await user.succeeds('.', 'reelhost run -- -y -i f%d.png -vf negate "$PWD/f%d.png"');
      expect(readFileSync(user.at('f1.png'))).not.toEqual(before);
      const negated = readFileSync(user.at('f1.png'));
      await user.succeeds('.', `reelhost run -- -y -pattern_type glob -i 'f?.png' -vf negate f%d.png`);
      expect(readFileSync(user.at('f1.png'))).not.toEqual(negated);
    });

    it('writes among links to its inputs, and names a pass log after its input', async () => {
      shell(user.dir, 'mkdir pictures links; ffmpeg -i Clip.MP4 -frames:v 2 pictures/%d.png');
      shell(user.dir, 'ln pictures/1.png links; ln -s ../pictures/2.png links');
      const read = (folder: string): Buffer[] => ['1.png', '2.png'].map((name) => readFileSync(user.at(folder, name)));
      const before = read('pictures');
      await user.succeeds('.', 'reelhost run -- -y -i pictures/%d.png -vf negate links/%d.png');
      expect(read('pictures')).toEqual(before);
      expect(read('links')[0]).not.toEqual(before[0]);
      const clip = '"$PWD/Clip.MP4"';
      await user.succeeds('.', `reelhost run -- -i ${clip} -c:v libx264 -pass 1 -passlogfile ${clip} -f null -`);
      expect(statSync(user.at('Clip.MP4-0.log')).size).toBeGreaterThan(0);
    });

    if (sandbox !== 'landlock') return;

    it.each(['exfat', 'drive'])('encodes in several passes on %s', async (disk) => {
      const pass = 'reelhost run -- -y -i Clip.MP4 -an -c:v libx264 -b:v 50k -pass $pass passes.mp4';
      await user.succeeds(disk, `for pass in 1 3 2; do ${pass}; done`);
      expect(framesOf(user.at(disk, 'passes.mp4'))).toBe(FRAMES);
    });

    it("keeps a task's result on exFAT only if its bytes have changed, although its size and time have not", async () => {
      const write = (text: string) =>
        shell(user.at('exfat'), `mkdir -p results; echo ${text} >results/a.txt; touch -d 2020-01-01 results/a.txt`);
      const out = { folder: user.at('exfat/results'), name: 'A', others: [] };
      const order = { out, known: { results: [] }, hasLeft: true, keepsNothing: false };
      write('1');
      for (const [id, text] of ['2', '2', '3'].entries()) {
        const job = new WatchedJob(user.dir, String(id));
        job.writeOrder(order);
        await copyBeforeJob(job, order);
        write(text);
        await settleCopies(job, order);
      }
      expect(keptTexts(out.folder)).toEqual({ 'lasting/a.txt.~1~': '1\n', 'lasting/a.txt.~2~': '2\n' });
    });

    it("finds a filter's default file on exFAT", async () => {
      await user.succeeds('exfat', 'reelhost run -- -i Clip.MP4 -vf vidstabdetect -f null -');
      await user.succeeds('exfat', 'reelhost run -- -i Clip.MP4 -vf vidstabtransform steady.mp4');
      expect(framesOf(user.at('exfat/steady.mp4'))).toBe(FRAMES);
    });

    it("brings a fleet's outputs to a drive with neither links nor chmod, and the engine spares an input", async () => {
      const scope = new Scope();
      shell(user.dir, 'mkdir share; bindfs --chmod-deny exfat share');
      try {
        const fleet = await TestFleet.inProcess(scope);
        await fleet.addHost('a', { paired: true });
        user.write('token', fleet.token);
        const run = `reelhost run --gateway ${fleet.url} --token-file ../token`;
        await user.succeeds('share', `${run} --chunk off -- -i Clip.MP4 -c copy one.mp4 -c copy fleet/two.mp4`);
        await user.succeeds('share', `${run} --chunk 1s -- -i Clip.MP4 -c:v libx264 three.mp4`);
        for (const name of ['one.mp4', 'fleet/two.mp4', 'three.mp4'])
          expect(framesOf(user.at('share', name))).toBe(FRAMES);
        const encode = fleet.engine().encode({ argv: ['-y', '-i', 'Clip.MP4', 'clip.mp4'] }, { cwd: user.at('exfat') });
        await expect(encode).rejects.toThrow('is also an input');
      } finally {
        await scope.close();
        shell(user.dir, 'umount -l share');
      }
    });
  });
}
