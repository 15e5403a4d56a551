/** The files that a watch has left on real mounts: disks that are unmounted or full, and shares that hang or fail. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { FaultyDisk, requires, Scope } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { notices, test } from '../../tests/notified-owner.js';
import { eventually, type Owner } from '../../tests/owner.js';
import {
  addThreeFiles,
  COPY_TASK,
  COPY_WATCH,
  codes,
  HOST,
  move,
  states,
  TASK,
  untilWatch,
  WATCH,
} from '../../tests/waiting-watch.js';

describe.runIf(requires('linux', 'root', 'mount', 'system-ffmpeg'))('on a disk of its own', () => {
  async function withDisk(owner: Owner, name: string, size: string, use: (path: string) => Promise<void>) {
    const path = join(owner.dir, name);
    mkdirSync(path);
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${size},mode=700`, 'small', path]);
    await use(path).finally(() => owner.spawn('umount', '--lazy', path).ended);
  }

  test('an empty mount point holds the files back, until a file is put into it', async ({ owner }) => {
    await withDisk(owner, 'in', '1m', () => owner.up(HOST + WATCH).then(() => addThreeFiles(owner)));
    await untilWatch(owner, { left: 3, reason: expect.stringContaining(`nothing is mounted on ${owner.dir}/in`) });
    await owner.ok('resume');
    await untilWatch(owner, { left: 2, further: 2 });
    expect(await codes(owner)).toEqual(['watch_held']);
    owner.write('in/.unused');
    await untilWatch(owner, { left: 0, reason: null });
  });

  /** Leaves a stopped host, whose watch has three files left on an unmounted card. `in` is a link to `target`. */
  const leaveLinkedCard = (owner: Owner, target: string) =>
    withDisk(owner, 'card', '1m', async () => {
      mkdirSync(join(owner.dir, target), { recursive: true });
      symlinkSync(target, join(owner.dir, 'in'));
      await owner.up(HOST + WATCH);
      await addThreeFiles(owner);
      await owner.ok('stop', '--wait');
    });

  test.for([2, 5])(
    'a link that leads to another folder, of %i files, forgets its old disk',
    async (left, { owner }) => {
      await leaveLinkedCard(owner, 'card');
      owner.remove('in');
      for (let at = 1; at <= left; at += 1) owner.write(`data/${at}`, 'good');
      symlinkSync('data', join(owner.dir, 'in'));
      await owner.up(HOST + WATCH);
      await untilWatch(owner, { left, further: left - 1, reason: null });
      owner.remove(`data/${left}`);
      await untilWatch(owner, { left: left - 1, reason: null });
    },
  );

  test.for(['card', 'card/clips'])('a link to the unmounted %s holds its files back', async (target, { owner }) => {
    await leaveLinkedCard(owner, target);
    await owner.up(HOST + WATCH);
    await untilWatch(owner, { left: 3, isDiskFault: true });
    await eventually(async () => expect(await codes(owner)).toEqual(['watch_held']));
  });

  const remount = (path: string, option: string) => execFileSync('mount', ['-o', `remount,${option}`, path]);
  const fill = (owner: Owner) => expect(() => owner.write('out/fill', 'x'.repeat(3 << 20))).toThrow('ENOSPC');

  test.for(['full', 'read-only'])('a task that fails on a %s disk holds the further files', async (how, { owner }) => {
    await withDisk(owner, 'out', '2m', async (out) => {
      if (how === 'full') fill(owner);
      else remount(out, 'ro');
      for (const name of ['a', 'b', 'c']) owner.write(`in/${name}`, 'good');
      await owner.up(COPY_WATCH);
      await untilWatch(owner, { left: 2, reason: `the disk of ${out} is ${how}` });
      expect([await codes(owner), owner.runs()]).toEqual([['watch_held'], ['a']]);
      remount(out, 'rw,size=8m');
      await untilWatch(owner, { left: 0, reason: null });
      expect([await codes(owner), owner.runs()]).toEqual([[], ['a', 'b', 'c']]);
      expect(readdirSync(out).filter((name) => name.startsWith('.part'))).toEqual([]);
    });
  });

  test('a task that needs no room goes on an hour after a bad file', async ({ owner, time }) => {
    await withDisk(owner, 'out', '2m', async (out) => {
      fill(owner);
      for (const [name, text] of Object.entries({ a: 'bad', b: 'skip', c: 'skip' })) owner.write(`in/${name}`, text);
      await owner.up(COPY_WATCH);
      await untilWatch(owner, { left: 2, reason: `the disk of ${out} is full` });
      await time.pass(3_600_000);
      await untilWatch(owner, { left: 0, reason: null });
      expect(owner.runs()).toEqual(['a', 'b', 'c']);
    });
  });

  test('--once stops at a full disk only after a task with {out} has failed there', async ({ owner }) => {
    const once = (...words: string[]) => owner.run(...'watch in --out out --once --settle 50ms'.split(' '), ...words);
    await withDisk(owner, 'out', '2m', async (out) => {
      fill(owner);
      for (const [name, text] of Object.entries({ a: 'skip', b: 'bad', c: 'bad', d: 'good' }))
        owner.write(`in/${name}`, text);
      await owner.up(TASK + COPY_TASK);
      expect(await once('--task', 'copy')).toMatchObject({ code: 4, err: expect.stringContaining('is full') });
      expect(owner.runs()).toEqual(['a', 'b']);
      expect((await once('--task', 'note', '--args', '{"file":"{in}"}')).code).toBe(1);
      remount(out, 'size=8m');
      expect((await once('--task', 'copy')).code).toBe(1);
      expect(owner.runs()).toEqual(['a', 'b', 'd', 'c', 'd']);
    });
  });

  test('a full disk is unhealthy, also while its file waits for an hour', async ({ owner, time }) => {
    mkdirSync(join(owner.dir, 'in'));
    execFileSync('ffmpeg', ['-v', 'error', '-f', 'lavfi', '-i', 'sine=d=10', join(owner.dir, 'in/a.wav')]);
    const watch = '[[watch]]\nfolder = "~/in"\nout = "~/out"\ncommand = ["-i", "{in}", "{out}.wav"]\nsettle_sec = 1\n';
    await withDisk(owner, 'out', '100k', async () => {
      const up = await owner.up(`${HOST}[[executor]]\nname = "ffmpeg"\n${watch}`);
      await time.during(up.says('retrying in an hour'));
      await time.pass(35_000);
      expect(notices(owner)).toEqual([expect.stringMatching(/^unhealthy.*1 file left: .*(is full|no space)/)]);
      expect(await codes(owner)).toEqual(['watch_held']);
      owner.remove('in/a.wav');
      await time.untilNotices(2);
      expect([states(owner), await codes(owner)]).toEqual([['unhealthy', 'idle'], []]);
    });
  });
});

describe.runIf(requires('faulty-disk'))('on a share', () => {
  const withShare = test.extend<{ mount: (name: string, server?: string) => Promise<FaultyDisk> }>({
    mount: async ({ owner }, use) => {
      const scope = new Scope();
      await use((name, server = 'server') => {
        const backing = join(owner.dir, server);
        mkdirSync(backing, { recursive: true });
        return FaultyDisk.mount(scope, { dir: join(owner.dir, name), backing });
      });
      await scope.close();
    },
  });

  withShare('a hang is unhealthy only with files left, also after a restart', async ({ owner, mount }) => {
    const disk = await mount('in');
    const whileHung = async (check: () => Promise<unknown>) => {
      disk.freeze();
      await check().finally(() => disk.thaw());
    };
    const problem = { code: 4, out: `watch in has 3 files left: ${owner.dir}/in does not answer\n` };
    await owner.up(TASK + WATCH);
    await addThreeFiles(owner);
    expect(await codes(owner)).toEqual([]);
    await whileHung(async () => expect(await owner.run('health')).toMatchObject(problem));

    const [{ pid }] = await eventually(async () => {
      const { watches, troubles } = await owner.status();
      expect(troubles).toEqual([]);
      return watches;
    });
    process.kill(pid, 'SIGKILL');
    await whileHung(async () => {
      await untilWatch(owner, { pid: expect.not.toBeOneOf([pid]), left: 3 });
      expect(await codes(owner)).toContain('watch_hung');
    });

    await owner.ok('resume');
    await untilWatch(owner, { left: 0 });
    await whileHung(async () => expect(await owner.ok('health')).toBe('ok'));
  });

  withShare.for(['an unmounted disk', 'a failing disk'])(
    '%s below the folder holds only its own files back',
    async (fault, { owner, mount }) => {
      const disk = await mount('in/disk');
      await owner.up(TASK);
      await owner.ok('pause');
      const watch = owner.start('watch', 'in', '--subfolders', '--task', 'note', '--settle', '50ms');
      let out = '';
      watch.child.stdout.on('data', (more) => {
        out += more;
      });
      const events = (name: string) => out.split('\n').filter((line) => line.includes(`"event":"${name}"`));
      owner.write('in/first', 'good');
      await untilWatch(owner, { left: 1, further: 0 });
      for (const name of ['a', 'b', 'removed']) owner.write(`in/disk/${name}`, 'good');
      await untilWatch(owner, { left: 4 });
      owner.remove('in/disk/removed');
      await untilWatch(owner, { left: 3, reason: null });

      const isFailing = fault === 'a failing disk';
      await (isFailing ? disk.fail({ call: 'readdir', lasting: true }) : disk.close());
      const reason = expect.stringContaining(
        isFailing ? 'disk is skipped: it cannot be read (EIO)' : 'nothing is mounted',
      );
      await untilWatch(owner, { left: 3, reason });
      await owner.ok('resume');
      owner.write('in/second', 'good');
      await eventually(() => expect(events('done')).toHaveLength(2));
      await untilWatch(owner, { left: 2, reason });
      expect([await codes(owner), events('idle')]).toEqual([['watch_held'], []]);

      if (isFailing) await disk.heal();
      else await mount('in/disk');
      await eventually(() => expect(events('idle')).toEqual([expect.stringContaining('"done":4')]));
      expect([await codes(owner), owner.runs().sort()]).toEqual([[], ['a', 'b', 'first', 'second']]);
    },
  );

  withShare.for(['goes', 'returns'])('files stay left if a disk %s during a scan', async (when, { owner, mount }) => {
    const [disk, slow] = [await mount('in/disk'), await mount('in/slow', 'slow-server')];
    // The listing passes in/disk, and then waits for in/slow.
    const during = async (step: string, change: () => Promise<unknown>) => {
      if (step !== when) return change();
      slow.freeze();
      await sleep(500);
      return change().finally(() => slow.thaw());
    };
    await owner.up(TASK);
    await owner.ok('pause');
    const watch = owner.start('watch', 'in', '--subfolders', '--task', 'note', '--settle', '50ms');
    owner.write('in/first', 'good');
    await untilWatch(owner, { left: 1, further: 0 });
    for (const name of ['a', 'b']) owner.write(`in/disk/${name}`, 'good');
    await untilWatch(owner, { left: 3 });

    await during('goes', () => disk.close());
    await owner.ok('resume');
    await untilWatch(owner, { left: 2, reason: expect.stringContaining('nothing is mounted') });
    await during('returns', () => mount('in/disk'));
    await eventually(() => expect(owner.runs()).toEqual(['first', 'a', 'b']));
    await untilWatch(owner, { left: 0 });
    watch.child.kill('SIGTERM');
    expect((await watch.ended).out.match(/"event":"idle".*/g)).toEqual([expect.stringContaining('"done":3')]);
  });

  withShare("files stay left if the folder's own disk returns, and goes during that scan", async ({ owner, mount }) => {
    const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: owner.dir });
    let slow: FaultyDisk | undefined;
    sh('mkdir card in; mount --bind --make-private card card');
    try {
      slow = await mount('card/slow');
      sh('mount --rbind card in');
      await owner.up(`${TASK}${WATCH}subfolders = true\n`);
      await addThreeFiles(owner);
      sh('umount --lazy in');
      await untilWatch(owner, { left: 3, reason: expect.stringContaining('nothing is mounted') });
      slow.freeze();
      sh('mount --rbind card in');
      // The watch looks again every few seconds, and then waits for in/slow.
      await sleep(6_000);
      sh('umount --lazy in');
      slow.thaw();
      await owner.ok('resume');
      await untilWatch(owner, { left: 2, reason: expect.stringContaining('nothing is mounted') });
    } finally {
      await slow?.close();
      sh('umount --lazy in 2>/dev/null || true; umount --lazy card');
    }
  });

  withShare('a subfolder that is moved, emptied or removed holds nothing back', async ({ owner, mount }) => {
    mkdirSync(join(owner.dir, 'in/old'), { recursive: true });
    const disk = await mount('in/old/disk');
    await owner.up(`${TASK}${WATCH}subfolders = true\n`);
    await addThreeFiles(owner);
    for (const name of ['moved/d', 'emptied/e', 'old/disk/f', 'old/disk/g']) owner.write(`in/${name}`, 'good');
    await untilWatch(owner, { left: 7 });
    move(owner, 'in/moved', 'moved');
    owner.remove('in/emptied/e');
    await untilWatch(owner, { left: 5, reason: null });
    await disk.close();
    await untilWatch(owner, { left: 5, reason: expect.stringContaining('nothing is mounted') });
    rmSync(join(owner.dir, 'in/old'), { recursive: true });
    await untilWatch(owner, { left: 3, reason: null });
    expect(await codes(owner)).toEqual([]);
  });

  withShare.for(['passes', 'lasts'])(
    'a task whose backup meets a disk error that %s gets up to three jobs',
    async (how, { owner, mount, time }) => {
      const disk = await mount('out');
      owner.write('in/a', 'good');
      await owner.up(COPY_WATCH);
      await eventually(async () => expect(await owner.ok('jobs')).toContain('done'));
      await untilWatch(owner, { left: 0 });
      owner.write('out/a', 'corrected');
      await disk.fail({ call: 'read', lasting: true });
      owner.write('in/a', 'good again');
      await untilWatch(owner, { left: 1, reason: expect.stringContaining('cannot be kept as a backup') });
      expect([await codes(owner), owner.runs()]).toEqual([['watch_held'], ['a']]);
      if (how === 'passes') await disk.heal();
      await time.during(untilWatch(owner, { left: 0, reason: null }));
      expect(owner.runs()).toEqual(how === 'passes' ? ['a', 'a'] : ['a']);
      const { jobs } = JSON.parse(await owner.ok('jobs', '--failed', '--json'));
      expect(jobs).toHaveLength(how === 'passes' ? 1 : 3);
    },
  );

  withShare('a folder that fails with EIO holds its files back', async ({ owner, mount }) => {
    const disk = await mount('in');
    await owner.up(TASK + WATCH);
    await addThreeFiles(owner);
    await disk.fail({ call: 'readdir', lasting: true });
    await untilWatch(owner, { left: 3, reason: expect.stringContaining('EIO') });
    expect(await codes(owner)).toEqual(['watch_held']);
    await disk.heal();
    await untilWatch(owner, { left: 3, reason: null });
  });
});
