/** Local runs where no sandbox shows the files, and orders that this user has not written. */
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { type FoundFile, fileMark, writeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import type { JsonObject } from '@reelhost/sdk';
import type { LocalContext } from '@reelhost/session-ops/serve';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runLocally } from './local-run.js';
import { codeOf, type MediaKit, openMediaKit } from './media-session.test-kit.js';

let kit: MediaKit;
let state: string;
let films: string;
let jobs = 0;

beforeAll(async () => {
  kit = await openMediaKit(process.env, 'off');
  state = join(kit.folder, 'state');
  films = join(kit.folder, 'my films');
  mkdirSync(join(state, 'sessions'), { recursive: true });
  mkdirSync(films);
});
afterAll(() => kit.close());

function run(
  argv: readonly string[],
  tamper: (file: string) => void = () => undefined,
  found?: FoundFile,
): Promise<JsonObject> {
  jobs += 1;
  return runJob(jobs.toString(16).padStart(32, '0'), argv, tamper, found);
}

function runJob(
  jobId: string,
  argv: readonly string[],
  tamper: (file: string) => void = () => undefined,
  found?: FoundFile,
): Promise<JsonObject> {
  const more = found === undefined ? {} : { found };
  writeLocalOrder(state, jobId, {
    schema: 'reelhost.run/1',
    argv,
    cwd: films,
    unchecked: false,
    umask: 0o022,
    ...more,
  });
  tamper(join(state, 'orders', `${jobId}.json`));
  const terms = { sessionsDir: join(state, 'sessions'), hostReserveBytes: 0 } as LocalContext['terms'];
  return runLocally({ jobId, terms, signal: new AbortController().signal, progress: () => undefined }, kit.services);
}

it('without a sandbox ffmpeg reads files with awkward names where they are, and changes none', async () => {
  await run(['-f', 'lavfi', '-i', 'testsrc2=size=64x64:rate=10', '-t', '1', 'in.mov']);
  const input = join(films, "12:30 part 1's [x] 100%.mov");
  const bytes = readFileSync(join(films, 'in.mov'));
  writeFileSync(input, bytes);
  writeFileSync(join(films, 'list.txt'), "file 'in.mov'\nfile 'in.mov'\n");
  const result = await run(['-i', input, '-f', 'concat', '-i', 'list.txt', '-map', '1', '-c', 'copy', 'out/both.mov']);
  expect(result).toMatchObject({ outputs: [{ path: join(films, 'out/both.mov') }] });
  expect(statSync(join(films, 'out/both.mov')).mode & 0o777).toBe(0o644);
  expect(readFileSync(input).equals(bytes)).toBe(true);
  expect(readdirSync(films).filter((name) => name.startsWith('.'))).toEqual([]);
});

it('reads lists and tables that name files elsewhere, and encodes in two passes', async () => {
  await run(['-f', 'lavfi', '-i', 'testsrc2=size=64x64:rate=10', '-t', '1', 'clip.mov']);
  const far = join(kit.folder, "far away, it's");
  mkdirSync(far);
  writeFileSync(join(far, '12:30 [a].mov'), readFileSync(join(films, 'clip.mov')));
  writeFileSync(join(kit.folder, 'x.cube'), `LUT_3D_SIZE 2\n${'0.5 0.5 0.5\n'.repeat(8)}`);
  const quoted = join(far, '12:30 [a].mov').replaceAll("'", "'\\''");
  writeFileSync(join(films, 'far.txt'), `ffconcat version 1.0\nfile '${quoted}'\n# twice\nfile clip.mov\n`);
  const lut = ['-vf', `lut3d=file=${join(kit.folder, 'x.cube')}`];
  const read = ['-f', 'concat', '-safe', '0', '-i', 'far.txt', ...lut, '-c:v', 'libx264', '-b:v', '50k'];
  const log = ['-passlogfile', join(kit.folder, 'log')];
  expect(await run([...read, ...log, '-pass', '1', '-f', 'mp4', '/dev/null'])).toMatchObject({ exitCode: 0 });
  const second = await run([...read, ...log, '-pass', '2', 'two.mp4']);
  expect(second).toMatchObject({ outputs: [{ path: join(films, 'two.mp4') }] });
  writeFileSync(join(films, 'far.txt'), "file 'clip.mov'\nfile 'gone.mov'\n");
  const missing = run([...read, 'three.mp4']);
  await expect(missing).rejects.toThrow('there is no file gone.mov in');
});

it('a job whose report was lost after its output was complete does not run ffmpeg again', async () => {
  const [id, argv] = ['f'.repeat(32), ['-f', 'lavfi', '-i', 'testsrc2=size=64x64', '-t', '1', 'once.mov']];
  const first = await runJob(id, argv);
  const before = statSync(join(films, 'once.mov'));
  // The kill came before the output had its name.
  renameSync(join(films, 'once.mov'), join(films, '.reelhost-ffffffff.mov'));
  expect(await runJob(id, argv)).toMatchObject({ outputs: first['outputs'], durationMs: 0 });
  expect(await runJob(id, argv)).toMatchObject({ outputs: first['outputs'], durationMs: 0 });
  expect(statSync(join(films, 'once.mov'))).toMatchObject({ ino: before.ino, mtimeMs: before.mtimeMs });
  // A note that a kill has cut does not stop later jobs.
  writeFileSync(join(state, 'work', 'e'.repeat(32)), '{"folder":"/x', { mode: 0o600 });
  rmSync(join(films, 'once.mov'));
  expect(await runJob(id, argv)).not.toMatchObject({ durationMs: 0 });
  expect(readdirSync(films).filter((name) => name.startsWith('.'))).toEqual([]);
});

it('a job resumes after a power cut that emptied its note and renumbered the disk', async () => {
  const [id, argv] = ['d'.repeat(32), ['-f', 'lavfi', '-i', 'testsrc2=size=64x64', '-t', '1', 'cut.mov']];
  mkdirSync(join(films, `.reelhost-${id}`));
  writeFileSync(join(films, `.reelhost-${id}`, 'cut.mov'), 'torn');
  mkdirSync(join(state, 'work'), { recursive: true });
  writeFileSync(join(state, 'work', id), '', { mode: 0o600 });
  const { outputs } = await runJob(id, argv);
  expect(outputs).toMatchObject([{ path: join(films, 'cut.mov') }]);
  expect(readdirSync(films).filter((name) => name.startsWith('.'))).toEqual([]);
  const finished = join(state, 'orders', `${id}.finished`);
  writeFileSync(finished, readFileSync(finished, 'utf8').replace('"id":"', '"id":"9'));
  expect(await runJob(id, argv)).toMatchObject({ outputs, durationMs: 0 });
});

it('a watched film is not read when its folder has become a link to one of the same size and time', async () => {
  const [shared, secret] = ['shared', 'private'].map((name) => join(kit.folder, name)) as [string, string];
  for (const folder of [shared, secret]) mkdirSync(folder);
  await run(['-f', 'lavfi', '-i', 'testsrc2=size=64x64:rate=10', '-t', '1', join(secret, 'a.mov')]);
  const path = join(shared, 'a.mov');
  writeFileSync(path, readFileSync(join(secret, 'a.mov')));
  for (const folder of [shared, secret]) utimesSync(join(folder, 'a.mov'), 1, 1);
  const found = { path, mark: fileMark(path) ?? '', results: [] };
  expect(await run(['-i', path, 'seen.mov'], undefined, found)).toMatchObject({ exitCode: 0 });
  const swap = (): void => {
    renameSync(shared, `${shared}-2`);
    symlinkSync(secret, shared);
  };
  expect(await codeOf(run(['-i', path, 'stolen.mov'], swap, found))).toBe('input_changed');
  expect(readdirSync(films)).not.toContain('stolen.mov');
});

it('an order that others can write, or that belongs to another user, is refused', async () => {
  const argv = ['-i', 'in.mov', 'stolen.mov'];
  expect(await codeOf(run(argv, (file) => chmodSync(file, 0o666)))).toBe('not_local');
  // Only root can give a file away.
  if (process.getuid?.() === 0)
    expect(await codeOf(run(argv, (file) => chownSync(file, 4_321, 4_321)))).toBe('not_local');
  expect(readdirSync(films)).not.toContain('stolen.mov');
});

it("a watch's encode creates folders only below an output folder that exists", async () => {
  await run(['-f', 'lavfi', '-i', 'testsrc2=size=64x64:rate=10', '-t', '1', 'queued.mov']);
  const [path, mountPoint, outFolder] = ['queued.mov', 'nas', 'nas/done'].map((name) => join(films, name));
  const argv = ['-i', path, '-c', 'copy', join(outFolder, 'a/b.mov')];
  const found = { path, mark: fileMark(path), results: [] };
  mkdirSync(mountPoint);
  const { mtimeMs } = statSync(mountPoint);
  await expect(run(argv, undefined, { ...found, outFolder })).rejects.toMatchObject({ code: 'output_folder' });
  expect(statSync(mountPoint).mtimeMs).toBe(mtimeMs);

  mkdirSync(outFolder);
  await run(argv, undefined, { ...found, outFolder });
  expect(readdirSync(outFolder, { recursive: true })).toEqual(['a', 'a/b.mov']);

  // An order of an earlier release names no output folder.
  rmSync(outFolder, { recursive: true });
  await run(argv, undefined, found);
  expect(readdirSync(outFolder, { recursive: true })).toEqual(['a', 'a/b.mov']);
});
