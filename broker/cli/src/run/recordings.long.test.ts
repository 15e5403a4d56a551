/** An encode of piped input that does not finish keeps its outputs. The test itself is the camera. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { User } from '../../tests/user.js';

const KEPT = `.reelhost-kept-${process.getuid()}`;
const FRAMES = 250;
const SOURCE = `-v error -f lavfi -i testsrc=d=10,noise=alls=20:allf=t -c:v libx264 -preset ultrafast -g 25 -f nut -`;
/** A single frame does not fit into the pipes, so without a reader ffmpeg waits in a write, which SIGTERM does not end. */
const HUGE_FRAMES = '-s 1920x1080 -f rawvideo -'.split(' ');
const user = new User();
const at = (name: string) => join(user.dir, name);
const sh = (script: string) => user.spawn('sh', '-c', script).ended;
let film: Buffer;
afterAll(() => user.leave(), 90_000);

function framesOf(path: string): number {
  const query = '-v error -count_packets -show_entries stream=nb_read_packets -of csv=p=0'.split(' ');
  return Number.parseInt(execFileSync('ffprobe', [...query, path], { encoding: 'utf8' }), 10);
}

function keptPath(err: string): string {
  const paths = [...err.matchAll(/the unfinished recording is kept at (.*)/g)];
  expect(paths, err).toHaveLength(1);
  return paths[0][1];
}

/** Starts an encode into the folder, and feeds it the film without ending the input. */
async function record(folder: string, ...output: string[]) {
  fs.mkdirSync(at(folder), { recursive: true });
  const run = user.start('run', '--', '-y', '-probesize', '50k', '-i', '-', ...output);
  run.child.stdin.on('error', () => undefined).write(film);
  await until(() => writtenBytes(folder) > film.length / 2, { timeoutMs: 60_000 });
  return run;
}

function writtenBytes(folder: string): number {
  const work = fs
    .readdirSync(at(folder), { recursive: true })
    .filter((name) => /^\.reelhost-[0-9a-f]{32}\//.test(name));
  return work.reduce(
    (sum, name) => sum + (fs.statSync(at(`${folder}/${name}`), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

/** The process of the executor that runs the only job. */
function executorPid(): number {
  const [note] = fs.readdirSync(at('home/state/work'));
  return JSON.parse(fs.readFileSync(at(`home/state/work/${note}`), 'utf8')).pid;
}

describe('an encode of piped input', { timeout: 120_000 }, () => {
  beforeAll(() => {
    film = execFileSync('ffmpeg', SOURCE.split(' '), { maxBuffer: 2 ** 28 });
    user.write('film.nut', film);
  }, 60_000);

  test('that finishes gets its usual name, and keeps nothing', async () => {
    expect(await sh('cat film.nut | reelhost run -- -i - -c copy done/talk.mov')).toMatchObject({ code: 0 });
    expect([fs.readdirSync(at('done')), framesOf(at('done/talk.mov'))]).toEqual([['talk.mov'], FRAMES]);
    expect(fs.existsSync(at(KEPT))).toBe(false);
  });

  test('that has written nothing keeps nothing', async () => {
    const { code, err } = await sh('echo nonsense | reelhost run -- -i - talk.mov');
    expect([code === 0, err.includes('kept'), fs.existsSync(at(KEPT))]).toEqual([false, false, false]);
  });

  test.each(['-i film.nut', '-i - <film.nut'])(
    'differs from one of a file (%s), which keeps nothing',
    async (input) => {
      fs.mkdirSync(at('file'), { recursive: true });
      const run = user.spawn('sh', '-c', `exec reelhost run -- -readrate 5 ${input} -c copy file/talk.mov`);
      await until(() => writtenBytes('file') > 100_000, { timeoutMs: 60_000 });
      run.child.kill('SIGINT');
      expect((await run.ended).err).toContain('no output was written');
      await until(() => fs.readdirSync(at('file')).length === 0);
    },
  );

  test('leaves a playable file after Ctrl-C, and neither an earlier output nor an earlier recording changes', async () => {
    user.write('twice/12:30 talk.mov', 'earlier');
    const paths = [];
    // Ctrl-C in a shell also ends the camera. A signal for `run` alone leaves the pipe open.
    for (const endsCamera of [true, false]) {
      const { child, ended } = await record('twice', '-c', 'copy', at('twice/12:30 talk.mov'));
      child.kill('SIGINT');
      if (endsCamera) child.stdin.destroy();
      const { code, err } = await ended;
      expect(code, err).toBe(130);
      paths.push(keptPath(err));
    }
    expect(new Set(paths).size).toBe(2);
    for (const path of paths) {
      expect([dirname(dirname(path)), path.split('/').at(-1)]).toEqual([at(`twice/${KEPT}`), '12:30 talk.mov']);
      expect(framesOf(path)).toBeGreaterThan(FRAMES / 3);
    }
    expect(fs.readdirSync(at('twice')).sort()).toEqual([KEPT, '12:30 talk.mov']);
    expect(fs.readFileSync(at('twice/12:30 talk.mov'), 'utf8')).toBe('earlier');
  });

  test('leaves a playlist that plays after a cancel, without its inputs', async () => {
    const hls = ['-hls_time', '1', '-hls_list_size', '0', at('hls/new/live.m3u8')];
    const { ended } = await record('hls', '-i', 'film.nut', '-map', '0', '-c', 'copy', ...hls);
    await user.ok('cancel', fs.readdirSync(at('home/state/work'))[0]);
    const kept = keptPath((await ended).err);
    expect(fs.readdirSync(kept)).toEqual(['new']);
    expect(framesOf(join(kept, 'new/live.m3u8'))).toBeGreaterThan(FRAMES / 3);
  });

  test('that writes no file stops at once, even if nothing reads its standard output', async () => {
    const { child, ended } = user.start('run', '--', '-probesize', '50k', '-i', '-', ...HUGE_FRAMES);
    child.stdin.on('error', () => undefined).write(film);
    await once(child.stdout, 'data');
    child.stdout.pause();
    const [id] = fs.readdirSync(at('home/state/work'));
    const { stopped } = JSON.parse(await user.ok('cancel', '--json', id));
    child.stdout.resume();
    expect([stopped, (await ended).err]).toEqual([true, expect.stringContaining('no output was written')]);
  });

  test('names the kept folder while ffmpeg is slow to stop, so that a second Ctrl-C does not hide it', async () => {
    const outputs = ['-c', 'copy', 'slow.mkv', ...HUGE_FRAMES];
    const { child, ended, says } = user.start('run', '--', '-probesize', '50k', '-i', '-', ...outputs);
    child.stdin.on('error', () => undefined).write(film);
    await once(child.stdout, 'data');
    child.stdout.pause();
    child.kill('SIGINT');
    await says(`will be in ${KEPT}/ beside the output`);
    child.stdout.resume();
    expect(framesOf(keptPath((await ended).err))).toBeGreaterThan(0);
  });

  test('keeps a complete output that cannot get its name', async () => {
    const { child, ended } = await record('blocked', '-c', 'copy', 'blocked/a.mov', '-c', 'copy', 'blocked/sub/b.mov');
    user.write('blocked/sub', 'a file in the way');
    child.stdin.end();
    const kept = keptPath((await ended).err);
    expect(['a.mov', 'sub/b.mov'].map((name) => framesOf(join(kept, name)))).toEqual([FRAMES, FRAMES]);
  });

  test('completes its file if `run` is killed, and the job names it', async () => {
    const { child } = await record('killed', '-c', 'copy', 'killed/talk.mov');
    const [id] = fs.readdirSync(at('home/state/work'));
    child.kill('SIGKILL');
    const { err } = await user.run('wait', id);
    expect(framesOf(keptPath(err))).toBeGreaterThan(FRAMES / 3);
  });

  test('keeps its file after a crash of the executor', async () => {
    const { ended } = await record('crash', '-c', 'copy', 'crash/talk.mkv');
    process.kill(executorPid(), 'SIGKILL');
    const { code, err } = await ended;
    expect([code, fs.readdirSync(at('crash'))], err).toEqual([1, [KEPT]]);
    expect(framesOf(keptPath(err))).toBeGreaterThan(FRAMES / 3);
  });

  test('completes its file when the host stops', async () => {
    const { ended } = await record('stop', '-c', 'copy', 'stop/talk.mov');
    await user.ok('stop', '--now');
    expect(framesOf(keptPath((await ended).err))).toBeGreaterThan(FRAMES / 3);
  });

  test('stays in its work folder while the kept folder is unusable', async () => {
    user.write(`taken/${KEPT}`);
    const { child, ended } = await record('taken', '-c', 'copy', 'taken/talk.mov');
    child.kill('SIGINT');
    expect(framesOf(join(keptPath((await ended).err), 'taken/talk.mov'))).toBeGreaterThan(FRAMES / 3);
    fs.rmSync(at(`taken/${KEPT}`));
    await user.ok('run', '--', '-i', 'film.nut', '-c', 'copy', 'next.mov');
    const folder = fs.readdirSync(at(`taken/${KEPT}`)).find((name) => name.startsWith('recording-'));
    expect(framesOf(at(`taken/${KEPT}/${folder}/talk.mov`))).toBeGreaterThan(FRAMES / 3);
  });

  test.runIf(requires('root', 'program:unshare'))('keeps what fitted on a full disk', async () => {
    const own = new User();
    onTestFinished(() => own.leave(), 90_000);
    const script = `mkdir small; mount -t tmpfs -o size=${film.length >> 1} none small
      cat '${at('film.nut')}' | reelhost run -- -i - -c copy small/talk.mkv; cp small/${KEPT}/*/talk.mkv .`;
    const { err } = await own.spawn('unshare', '--mount', '--propagation', 'private', 'sh', '-c', script).ended;
    expect(keptPath(err)).toContain(`small/${KEPT}/`);
    expect(framesOf(join(own.dir, 'talk.mkv'))).toBeGreaterThan(FRAMES / 3);
  });
});
