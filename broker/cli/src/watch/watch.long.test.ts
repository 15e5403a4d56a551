/** `reelhost watch` with real films, the real ffmpeg, and a host that it starts itself. */
import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from 'node:child_process';
import {
  closeSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Lines } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { REELHOST } from '../../tests/host.js';
import { endLocalHost } from '../client/host/local-host.js';

const COMMAND = ['--', '-i', '{in}', '-c:v', 'mpeg4', '-an', '{out}.mov'];

let home: string;
let film: Buffer;
let other: Buffer;
let watches: Watch[] = [];

/** A watch whose events can be waited for. */
class Watch {
  readonly child: ChildProcessWithoutNullStreams;
  readonly lines = new Lines();
  readonly ended: Promise<number | null>;

  constructor(folder: string, ...args: string[]) {
    const places = [join(home, folder), '--out', join(home, `${folder}-out`), '--settle', '200ms'];
    const env = { ...process.env, REELHOST_HOME: join(home, 'h') };
    this.child = spawn(process.execPath, [REELHOST, 'watch', ...places, ...args], { env, cwd: home });
    this.child.stdout.setEncoding('utf8').on('data', (text: string) => this.lines.push(text));
    this.ended = new Promise((resolve) => this.child.once('close', resolve));
    watches.push(this);
  }

  events(name: string): Record<string, unknown>[] {
    return this.lines.all.map((line) => JSON.parse(line)).filter(({ event }) => event === name);
  }

  async told(event: string, file?: string, nth = 1): Promise<Record<string, unknown>> {
    for (;;) {
      const found = this.events(event).filter((each) => each['file'] === file)[nth - 1];
      if (found !== undefined) return found;
      await new Promise((resolve) => this.child.stdout.once('data', resolve));
    }
  }
}

const path = (...parts: string[]): string => join(home, ...parts);
const names = (folder: string): string[] => readdirSync(path(folder)).sort();

beforeAll(() => {
  home = mkdtempSync(join(tmpdir(), 'rh-watch-'));
  const make = (name: string, size: string): Buffer => {
    const source = ['-f', 'lavfi', '-i', `testsrc2=size=${size}:rate=10`, '-t', '1', '-c:v', 'mpeg4', path(name)];
    execFileSync(process.env['REELHOST_FFMPEG'] ?? 'ffmpeg', ['-v', 'error', ...source]);
    return readFileSync(path(name));
  };
  film = make('film.mov', '64x64');
  other = make('other.mov', '96x64');
});
afterEach(async () => {
  for (const { child, ended } of watches) {
    child.kill('SIGTERM');
    await ended;
  }
  watches = [];
});
afterAll(async () => {
  await endLocalHost(path('h/state'));
  rmSync(home, { recursive: true, force: true });
});

it('encodes new files, waits for growing ones, reports failures, and changes no original', async () => {
  mkdirSync(path('in'));
  mkdirSync(path('in-out'));
  writeFileSync(path('in', "it's 100% [a].mov"), film);
  writeFileSync(path('in/broken.avi'), 'no film');
  for (const name of ['.hidden.mov', 'partial.mov.part', 'notes.txt']) writeFileSync(path('in', name), film);
  symlinkSync(path('film.mov'), path('in/link.mov'));
  // Only Linux lets such a name be.
  const isLinux = process.platform === 'linux';
  if (isLinux) writeFileSync(Buffer.from(path('in/caf\xe9.mov'), 'latin1'), film);
  writeFileSync(path('in-out/growing.mov'), 'of somebody else');
  // Its size stands still for a long time, but a process has it open.
  const growing = openSync(path('in/growing.mov'), 'w');
  writeSync(growing, film.subarray(0, 1_000));

  const watch = new Watch('in', ...COMMAND);
  await watch.told('link', 'link.mov');
  if (isLinux) await watch.told('unnamed', 'caf\ufffd.mov');
  await watch.told('done', "it's 100% [a].mov");
  expect(await watch.told('failed', 'broken.avi')).toMatchObject({ reason: expect.stringContaining('Invalid data') });
  expect(watch.events('begins').map(({ file }) => file)).not.toContain('growing.mov');
  writeSync(growing, film.subarray(1_000));
  closeSync(growing);
  await watch.told('done', 'growing.mov');
  expect(readFileSync(path('in-out/growing.mov'), 'utf8')).toBe('of somebody else');
  expect(names('in-out')).toEqual([
    expect.stringMatching(/^growing-[0-9a-f]{8}\.mov$/),
    'growing.mov',
    "it's 100% [a].mov",
  ]);

  // New content is new work, and replaces the result of the old one.
  const before = statSync(path('in-out', "it's 100% [a].mov")).size;
  writeFileSync(path('in', "it's 100% [a].mov"), other);
  await watch.told('done', "it's 100% [a].mov", 2);
  expect(names('in-out').filter((name) => !name.startsWith('.reelhost-kept-'))).toHaveLength(3);
  expect(statSync(path('in-out', "it's 100% [a].mov")).size).not.toBe(before);

  expect(readFileSync(path('in', "it's 100% [a].mov")).equals(other)).toBe(true);
  expect(readFileSync(path('in/growing.mov')).equals(film)).toBe(true);
  watch.child.kill('SIGINT');
  expect(await watch.ended).toBe(0);

  const again = new Watch('in', '--once', ...COMMAND);
  expect(await again.ended).toBe(1);
  expect(again.events('begins')).toEqual([]);
  expect(
    again
      .events('skipped')
      .map(({ file }) => file)
      .sort(),
  ).toEqual(['.hidden.mov', 'broken.avi', 'partial.mov.part']);
  const retried = new Watch('in', '--once', '--retry', ...COMMAND);
  expect(await retried.ended).toBe(1);
  expect(retried.events('begins').map(({ file }) => file)).toEqual(['broken.avi']);
}, 60_000);

it('two watches of one folder share their jobs, in subfolders too', async () => {
  mkdirSync(path('shared/day 1'), { recursive: true });
  for (const name of ['a.mov', 'b.mov', 'day 1/a.mov']) copyFileSync(path('film.mov'), path('shared', name));
  const [one, two] = [0, 1].map(() => new Watch('shared', '--once', '--subfolders', ...COMMAND)) as [Watch, Watch];
  expect(await Promise.all([one.ended, two.ended])).toEqual([0, 0]);
  const jobs = [one, two].flatMap((watch) => watch.events('begins').map(({ job }) => job));
  expect(new Set(jobs).size).toBe(3);
  expect(names('shared-out')).toEqual(['a.mov', 'b.mov', 'day 1']);
  expect(names('shared-out/day 1')).toEqual(['a.mov']);
}, 60_000);

it('waits for a folder that was taken away, as a disk is', async () => {
  mkdirSync(path('disk'));
  const watch = new Watch('disk', ...COMMAND);
  await watch.told('watching');
  renameSync(path('disk'), path('away'));
  expect(await watch.told('held')).toMatchObject({ reason: expect.stringContaining('no longer exists') });
  copyFileSync(path('film.mov'), path('away/late.mov'));
  renameSync(path('away'), path('disk'));
  await watch.told('done', 'late.mov');
  expect(names('disk-out')).toEqual(['late.mov']);
}, 60_000);

it('refuses results in the watched folder, a command without {out}, and an unknown preset', async () => {
  const refusal = async (...args: string[]): Promise<string> => {
    mkdirSync(path('wrong'), { recursive: true });
    const { child, ended } = new Watch('wrong', ...args);
    let text = '';
    child.stderr.on('data', (chunk) => {
      text += chunk;
    });
    expect(await ended).toBe(2);
    return text;
  };
  expect(await refusal('--out', path('wrong'), ...COMMAND)).toContain('the results need a folder of their own');
  expect(await refusal('--', '-i', '{in}', 'always-the-same.mp4')).toContain('{out}');
  expect(await refusal('--preset', 'webb-1080p')).toContain('did you mean web-1080p?');
});
