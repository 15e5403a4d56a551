import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { keptPaths, keptTexts } from '@reelhost/fixtures/harness';
import { beforeEach, expect, test, vi } from 'vitest';
import { keptFolderIn } from '../fs/kept-folder.js';
import { diskSpace } from '../platform/disk-space.js';
import { WatchedJob } from '../tasks/watched-job.js';
import { byteName } from './byte-paths.js';
import { copyToKept, moveToKept } from './kept-copies.js';
import { limitSpares, missingBytesOf, sweepSpares } from './spare-copies.js';
import { copyBeforeJob, settleCopies } from './task-copies.js';

vi.mock('../platform/disk-space.js', () => ({ diskSpace: vi.fn() }));

const [MIB, GIB, DAY] = [2 ** 20, 2 ** 30, 86_400_000];
let dir: string;
const setFree = (freeBytes: number) => vi.mocked(diskSpace).mockResolvedValue({ freeBytes, totalBytes: 5 * GIB });

beforeEach(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'kept-'));
  setFree(4 * GIB);
  return () => {
    vi.useRealTimers();
    fs.rmSync(dir, { recursive: true });
  };
});

function write(name: string, text: string) {
  fs.mkdirSync(dirname(join(dir, name)), { recursive: true });
  fs.writeFileSync(join(dir, name), text);
}

async function keep(name: string, text: string, isLasting = false) {
  write(name, text);
  const copies = await moveToKept(dir, [{ name: byteName(name), isLasting }]);
  fs.rmSync(join(dir, name));
  await limitSpares(dir, copies);
}

/** Runs `work` as the job of the input `a`. @returns what the next job knows */
async function runJob(work, known = { results: [] }, terms = {}) {
  const job = new WatchedJob(join(dir, 'state'), crypto.randomUUID());
  const order = {
    out: { folder: dir, name: 'a', others: ['a-docx'] },
    known,
    hasLeft: false,
    keepsNothing: false,
    ...terms,
  };
  job.writeOrder(order);
  await copyBeforeJob(job, order);
  work();
  await settleCopies(job, order);
  return job.readReport().known;
}

test.each([
  [0.9, 4, true],
  [1, 4, false],
  [9, 100, true],
  [10, 100, false],
  [49, 1_000, true],
  [50, 1_000, false],
  [0, 0, false],
])('a disk with %d of %d GiB free is short: %s', (free, total, isShort) => {
  expect(missingBytesOf({ freeBytes: free * GIB, totalBytes: total * GIB }) > 0).toBe(isShort);
});

test('a spare copy goes after 30 days, and nothing else in the kept folder does', async () => {
  await keep('sub/a', 'spare');
  await keep('b', 'lasting', true);
  const others = ['recordings/talk.mov.~20000101000000~', 'spare/notes.txt'].map((name) =>
    join(keptFolderIn(''), name),
  );
  for (const name of others) write(name, 'x');
  await sweepSpares(dir, { now: Date.now() + 29 * DAY });
  expect(Object.values(keptTexts(dir))).toEqual(['lasting', 'spare']);
  await sweepSpares(dir, { now: Date.now() + 30 * DAY });
  setFree(0);
  await sweepSpares(dir);
  expect(keptTexts(dir)).toEqual({ 'lasting/b.~1~': 'lasting' });
  expect(others.filter((name) => fs.existsSync(join(dir, name)))).toEqual(others);
  expect(fs.readdirSync(`${keptFolderIn(dir)}/spare`)).toEqual(['notes.txt']);
});

test('a name keeps its ten newest spare copies, and all lasting ones', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  await keep('b', 'other');
  for (let save = 1; save <= 12; save += 1) {
    vi.setSystemTime(Date.now() + 1_000);
    await keep('a', `${save}`);
    await keep('a', 'lasting', true);
  }
  const texts = Object.values(keptTexts(dir));
  expect(texts).toEqual([...Array(12).fill('lasting'), ...'3 4 5 6 7 8 9 10 11 12 other'.split(' ')]);
});

test('on a short disk, only as many of the oldest spare copies go as are needed', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  for (const name of ['c', 'a', 'b']) {
    vi.setSystemTime(Date.now() + 1_000);
    await keep(name, '12345');
  }
  setFree(GIB - 6);
  await sweepSpares(dir);
  expect(Object.keys(keptPaths(dir))).toEqual(['spare/b.~1~']);
});

test('a sweep follows no link', async () => {
  write('mine/a.~20000101000000~', 'mine');
  await keep('b', 'lasting', true);
  fs.symlinkSync('../mine', `${keptFolderIn(dir)}/spare`);
  await sweepSpares(dir);
  expect(fs.readdirSync(join(dir, 'mine'))).toHaveLength(1);
});

test('the longest names get copies, which do not replace each other', async () => {
  const names = ['1', '2'].map((end) => 'ä'.repeat(127) + end);
  for (const name of names) await keep(name, name);
  expect(Object.values(keptTexts(dir)).sort()).toEqual(names);
});

test('a failed spare copy is ignored, and a failed lasting one is not', async () => {
  write('a', 'old');
  fs.writeFileSync(keptFolderIn(dir), '');
  expect(await copyToKept(dir, [{ name: 'a', isLasting: false }], 'job')).toEqual([undefined]);
  await expect(copyToKept(dir, [{ name: 'a', isLasting: true }], 'job')).rejects.toThrow('move it away');
});

test("a task's results are the names that continue {out}, except another input's and old backups", async () => {
  const results = ['A.TXT', 'a (2).txt', 'a-small.jpg', 'a.b.txt', 'a/deep/page', 'a_1'];
  const names = [...results, 'ab.txt', 'a1.txt', 'aé', 'a-docx.txt', 'a-docx-small.jpg', 'a.txt.~1~', '.a.txt.~1~'];
  for (const name of names) write(name, 'old');
  await runJob(() => names.map((name) => write(name, 'new')));
  expect(Object.keys(keptPaths(dir))).toEqual(results.map((name) => `lasting/${name}.~1~`));
});

test('a link and a name that is not UTF-8 are kept as they were', async () => {
  const odd = Buffer.from(`${dir}/a/caf\xe9`, 'latin1');
  write('a/page', 'same');
  fs.writeFileSync(odd, 'old');
  fs.symlinkSync('page', `${dir}/a/latest`);
  await runJob(() => [odd, `${dir}/a/latest`].map((path) => fs.rmSync(path)));
  const names = fs.readdirSync(`${keptFolderIn(dir)}/lasting/a`, 'latin1').sort();
  expect(names.map((name) => name.split('.')[0])).toEqual(['caf\xe9', 'latest']);
  expect(fs.readlinkSync(keptPaths(dir)['lasting/a/latest.~1~'])).toBe('page');
});

test.each([
  [false, ['a.srt', 'a.wav']],
  [true, ['a.mkv', 'a.mp3', 'a.srt', 'a.wav']],
])('at most 64 MiB are copied, smallest first, unless the input has left (%s)', async (hasLeft, copied) => {
  const sizes = { 'a.srt': 1, 'a.wav': 30 * MIB, 'a.mp3': 34 * MIB, 'a.mkv': 65 * MIB, 'a-large.mkv': 65 * MIB };
  for (const [name, bytes] of Object.entries(sizes)) {
    write(name, '');
    fs.truncateSync(join(dir, name), bytes);
  }
  await runJob(() => Object.keys(sizes).map((name) => write(name, 'new')), undefined, { hasLeft });
  expect(Object.keys(keptPaths(dir))).toEqual(copied.map((name) => `lasting/${name}.~1~`));
});

test('if the input has left, a result that is overwritten only after the job is kept, and each content once', async () => {
  let known = await runJob(() => write('a.txt', 'card 1'));
  known = await runJob(() => {}, known);
  expect(keptTexts(dir)).toEqual({});
  for (const text of ['card 2', 'card 2', 'card 2', 'card 3']) {
    known = await runJob(() => {}, known, { hasLeft: true });
    write('a.txt', text);
  }
  expect(keptTexts(dir)).toEqual({ 'lasting/a.txt.~1~': 'card 1', 'lasting/a.txt.~2~': 'card 2' });
});

test('a correction is copied before smaller unedited files, and a film does not keep those from being copied', async () => {
  const resize = (name: string, bytes: number) => {
    write(name, '');
    fs.truncateSync(join(dir, name), bytes);
  };
  const sizes = { 'a.1': 20 * MIB, 'a.2': 21 * MIB, 'a.3': 22 * MIB, 'a.txt': 1 };
  const known = await runJob(() => Object.entries(sizes).map(([name, bytes]) => resize(name, bytes)));
  resize('a.txt', 23 * MIB);
  resize('a.mkv', 65 * MIB);
  await runJob(() => Object.keys(sizes).map((name) => write(name, 'new')), known);
  expect(Object.keys(keptPaths(dir))).toEqual(['lasting/a.txt.~1~', 'spare/a.1.~1~', 'spare/a.2.~1~']);
});

test('among many results, exactly those that differ keep their copies, also if only the last byte does', async () => {
  const names = Array.from({ length: 150 }, (_, at) => `a/${at % 2}/${at}`);
  const textOf = (at: number, end = 'x') => 'x'.repeat(at * 2_048) + end;
  const known = await runJob(() => names.map((name, at) => write(name, textOf(at))));
  await runJob(() => names.map((name, at) => write(name, textOf(at, [2, 149].includes(at) ? 'y' : 'x'))), known);
  expect(keptTexts(dir)).toEqual({ 'spare/a/0/2.~1~': textOf(2), 'spare/a/1/149.~1~': textOf(149) });
});

test('a correction stays lasting although a job has rewritten it with the same bytes', async () => {
  write('a.txt', 'corrected');
  const known = await runJob(() => write('a.txt', 'corrected'));
  await runJob(() => write('a.txt', 'new'), known);
  expect(keptTexts(dir)).toEqual({ 'lasting/a.txt.~1~': 'corrected' });
});

test("the owner's file stays the owner's if a job's copies are settled twice", async () => {
  write('a.txt', 'mine');
  const job = new WatchedJob(join(dir, 'state'), 'job');
  const order = { out: { folder: dir, name: 'a', others: [] }, known: { results: [] }, hasLeft: false };
  job.writeOrder(order);
  await copyBeforeJob(job, order);
  const unsettled = job.readReport();
  await settleCopies(job, order);
  // A second watch has read this report too, or a full disk has refused the next one.
  job.writeReport(unsettled);
  await settleCopies(job, order);
  expect(job.readReport().kept).toEqual([]);
  await runJob(() => write('a.txt', 'new'), job.readReport().known);
  expect(keptTexts(dir)).toEqual({ 'lasting/a.txt.~1~': 'mine' });
});

test('dropped copies leave no folders, and fail no job that copies into the same ones', async () => {
  const names = Array.from({ length: 8 }, (_, at) => `films/new/${at}`);
  for (const name of names) write(`${name}.nfo`, 'mine');
  const repeat = async (name: string) => {
    for (let run = 0; run < 10; run += 1) await runJob(() => {}, undefined, { out: { folder: dir, name, others: [] } });
  };
  await Promise.all(names.map(repeat));
  expect(fs.readdirSync(`${keptFolderIn(dir)}/lasting`)).toEqual([]);
});

test('a spare copy is not made if it would take much of the free space', async () => {
  const known = await runJob(() => write('a.txt', '12345'));
  setFree(20);
  await runJob(() => write('a.txt', 'new'), known);
  expect(keptTexts(dir)).toEqual({});
});

test('in a large folder, one listing serves a whole job, whose new results still count as its own', async () => {
  for (let at = 0; at < 1_001; at += 1) write(`other${at}`, '');
  // The listing takes a second, and time then stands still.
  const now = vi.spyOn(performance, 'now').mockReturnValueOnce(0).mockReturnValue(1_000);
  const known = await runJob(() => ['a.txt', 'a.srt'].map((name) => write(name, 'first')));
  expect(known).toMatchObject({ results: [], madeDuring: { except: [] } });
  await vi.waitUntil(() => {
    write('a.srt', 'corrected');
    return fs.statSync(join(dir, 'a.srt')).mtimeMs > known.madeDuring.to + 1;
  });
  await runJob(() => ['a.txt', 'a.srt'].map((name) => write(name, 'second')), known);
  now.mockRestore();
  expect(keptTexts(dir)).toEqual({ 'lasting/a.srt.~1~': 'corrected', 'spare/a.txt.~1~': 'first' });
});
