import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { keptPaths, keptTexts } from '@reelhost/fixtures/harness';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { keptFolderIn } from '../fs/kept-folder.js';
import { diskSpace } from '../platform/disk-space.js';
import { WatchedJob } from '../tasks/watched-job.js';
import { copyBeforeJob } from './task-copies.js';
import { settleCopies } from './task-settling.js';

vi.mock('../platform/disk-space.js', () => ({ diskSpace: vi.fn() }));

const [MIB, GIB] = [2 ** 20, 2 ** 30];
let dir: string;
let state: string;
const setFree = (inOut: number, inState = inOut) =>
  vi
    .mocked(diskSpace)
    .mockImplementation(async (path) => ({ freeBytes: path === state ? inState : inOut, totalBytes: 5 * GIB }));
const keys = () => Object.keys(keptPaths(dir, state));

beforeEach(() => {
  const top = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'kept-')));
  [dir, state] = [join(top, 'out'), join(top, 'state')];
  fs.mkdirSync(dir);
  setFree(4 * GIB);
  return () => fs.rmSync(top, { recursive: true });
});

function write(name: string, text: string) {
  fs.mkdirSync(dirname(join(dir, name)), { recursive: true });
  fs.writeFileSync(join(dir, name), text);
}

function resize(name: string, bytes: number) {
  write(name, '');
  fs.truncateSync(join(dir, name), bytes);
}

/** Makes the copies for a job of the input `a`. */
async function beginJob(known = { results: [] }, terms = {}) {
  const job = new WatchedJob(state, crypto.randomUUID());
  const order = {
    out: { folder: dir, name: 'a', others: ['a-docx'] },
    known,
    hasLeft: false,
    keepsNothing: false,
    ...terms,
  };
  job.writeOrder(order);
  await copyBeforeJob(job, order);
  return { job, order };
}

/** Runs `work` as such a job. @returns what the next job knows */
async function runJob(work, known = { results: [] }, terms = {}) {
  const { job, order } = await beginJob(known, terms);
  work();
  await settleCopies(job, order);
  return job.readReport().known;
}

test("a task's results are the names that continue {out}, except another input's and old backups", async () => {
  const results = ['A.TXT', 'a (2).txt', 'a-small.jpg', 'a.b.txt', 'a/deep/page', 'a_1'];
  const names = [...results, 'ab.txt', 'a1.txt', 'aé', 'a-docx.txt', 'a-docx-small.jpg', 'a.txt.~1~', '.a.txt.~1~'];
  for (const name of names) write(name, 'old');
  await runJob(() => names.map((name) => write(name, 'new')));
  expect(keys()).toEqual(results.map((name) => `lasting/${name}.~1~`));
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
  expect(keys()).toEqual(copied.map((name) => `lasting/${name}.~1~`));
});

test('if the input has left, a result that is overwritten only after the job is kept, and each content once', async () => {
  let known = await runJob(() => write('a.txt', 'card 1'));
  known = await runJob(() => {}, known);
  expect(keptTexts(dir, state)).toEqual({});
  for (const text of ['card 2', 'card 2', 'card 2', 'card 3']) {
    known = await runJob(() => {}, known, { hasLeft: true });
    write('a.txt', text);
  }
  expect(keptTexts(dir)).toEqual({ 'lasting/a.txt.~1~': 'card 1', 'lasting/a.txt.~2~': 'card 2' });
});

test('a correction is copied before smaller unedited files, and a film does not keep those from being copied', async () => {
  const sizes = { 'a.1': 20 * MIB, 'a.2': 21 * MIB, 'a.3': 22 * MIB, 'a.txt': 1 };
  const known = await runJob(() => Object.entries(sizes).map(([name, bytes]) => resize(name, bytes)));
  resize('a.txt', 23 * MIB);
  resize('a.mkv', 65 * MIB);
  await runJob(() => Object.keys(sizes).map((name) => write(name, 'new')), known);
  expect(keys()).toEqual(['edited/a.txt.~1~', 'state/spare/a.1.~1~', 'state/spare/a.2.~1~']);
});

test('among many results, exactly those that differ keep their copies, also if only the last byte does', async () => {
  const names = Array.from({ length: 150 }, (_, at) => `a/${at % 2}/${at}`);
  const textOf = (at: number, end = 'x') => 'x'.repeat(at * 2_048) + end;
  const known = await runJob(() => names.map((name, at) => write(name, textOf(at))));
  await runJob(() => names.map((name, at) => write(name, textOf(at, [2, 149].includes(at) ? 'y' : 'x'))), known);
  expect(keptTexts(dir, state)).toEqual({ 'state/spare/a/0/2.~1~': textOf(2), 'state/spare/a/1/149.~1~': textOf(149) });
});

test("the owner's file stays lasting although a job has rewritten it with the same bytes", async () => {
  write('a.txt', 'corrected');
  const known = await runJob(() => write('a.txt', 'corrected'));
  await runJob(() => write('a.txt', 'new'), known);
  expect(keptTexts(dir)).toEqual({ 'lasting/a.txt.~1~': 'corrected' });
});

test("the owner's file stays the owner's if a job's copies are settled twice", async () => {
  write('a.txt', 'mine');
  const job = new WatchedJob(state, 'job');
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
  expect([fs.readdirSync(`${keptFolderIn(state)}/lasting`), fs.readdirSync(dir)]).toEqual([[], ['films']]);
});

test('a spare copy is not made if it would take much of the free space', async () => {
  const known = await runJob(() => write('a.txt', '12345'));
  setFree(20);
  await runJob(() => write('a.txt', 'new'), known);
  expect(keptTexts(dir, state)).toEqual({});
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
  // Only its time of creation shows that the job has made the corrected file.
  const kind = fs.statSync(join(dir, 'a.srt')).birthtimeMs > 0 ? 'edited' : 'lasting';
  expect(keptTexts(dir, state)).toEqual({ [`${kind}/a.srt.~1~`]: 'corrected', 'state/spare/a.txt.~1~': 'first' });
});

describe('the state directory', () => {
  const ofB = () => ({ out: { folder: dir, name: 'b', others: [] } });

  test('takes only the first 64 MiB of copies on a small disk, and the kept folder takes the rest', async () => {
    setFree(4 * GIB, 400 * MIB);
    for (const [name, bytes] of Object.entries({ 'a.1': 30 * MIB, 'a.2': 31 * MIB, 'a.3': 32 * MIB }))
      resize(name, bytes);
    const { job } = await beginJob(undefined, { hasLeft: true });
    const waiting = ['a.1', 'a.2'].map((name) => `state/lasting/${job.id}/foreign/${name}.~1~`);
    expect(keys()).toEqual(['lasting/a.3.~1~', ...waiting]);
  });

  test("hides the copy of the owner's large file from the task, but not that of a large result", async () => {
    const known = await runJob(() => resize('a.wav', 65 * MIB));
    resize('a.mkv', 65 * MIB + 1);
    const { job } = await beginJob(known, { hasLeft: true });
    expect(keys()).toEqual(['lasting/a.wav.~1~', `state/lasting/${job.id}/foreign/a.mkv.~1~`]);
  });

  test.each([
    [4 * GIB, 'state/spare'],
    [GIB, 'spare'],
  ])(
    "keeps one spare copy of the owner's unchanged file if the input has left, with %d bytes free",
    async (free, at) => {
      setFree(4 * GIB, free);
      resize('a.mkv', 65 * MIB);
      const inodes = new Set();
      for (let night = 1; night <= 2; night += 1) {
        await runJob(() => {}, undefined, { hasLeft: true });
        expect(keys()).toEqual([`${at}/a.mkv.~1~`]);
        inodes.add(fs.statSync(Object.values(keptPaths(dir, state))[0]).ino);
      }
      expect(inodes.size).toBe(1);
      await runJob(() => write('a.mkv', 'new'), undefined, { hasLeft: true });
      expect(keys()).toEqual(['lasting/a.mkv.~1~']);
    },
  );

  test('does not take an earlier lasting copy that equals its file', async () => {
    write('a.txt', 'mine');
    await runJob(() => write('a.txt', 'new'));
    write('a.txt', 'mine');
    await runJob(() => {}, undefined, { hasLeft: true });
    expect(keptTexts(dir, state)).toEqual({ 'lasting/a.txt.~1~': 'mine' });
  });

  test("holds at most 1 GiB of spare copies, counting other folders' too", async () => {
    const other = `${keptFolderIn(state)}/spare/other`;
    const [older, newer] = [2, 1].map((days) => {
      const time = new Date(Date.now() - days * 86_400_000).toISOString().slice(0, 19).replace(/\D/g, '');
      return `film.~${time}~`;
    });
    fs.mkdirSync(other, { recursive: true });
    for (const name of [older, newer]) {
      fs.writeFileSync(`${other}/${name}`, '');
      fs.truncateSync(`${other}/${name}`, GIB / 2);
    }
    let known = await runJob(() => write('a.txt', 'one'));
    known = await runJob(() => write('a.txt', 'one'), known);
    expect(fs.readdirSync(other)).toEqual([older, newer]);
    await runJob(() => write('a.txt', 'two'), known);
    expect([fs.readdirSync(other), keys()]).toEqual([[newer], ['state/spare/a.txt.~1~']]);
  });

  test.each([
    ["has only the journal's room", () => setFree(4 * GIB, 2 * GIB + 2)],
    ['cannot be written', () => fs.writeFileSync(keptFolderIn(state), '')],
  ])('fails no job if it %s', async (_, spoil) => {
    const known = await runJob(() => write('a.log', 'one'));
    write('a.txt', 'mine');
    spoil();
    await runJob(() => ['a.txt', 'a.log'].map((name) => write(name, 'new')), known, { reserveBytes: 2 * GIB });
    expect(keptTexts(dir)).toEqual({ 'lasting/a.txt.~1~': 'mine', 'spare/a.log.~1~': 'one' });
  });

  test('keeps the copies of a crashed job until it has no order, and a later job then settles them', async () => {
    for (const name of ['a.txt', 'a.key']) write(name, name);
    const { job } = await beginJob();
    write('a.txt', 'half');
    setFree(0);
    await runJob(() => {}, undefined, ofB());
    expect(keys()).toEqual(['a.key', 'a.txt'].map((name) => `state/lasting/${job.id}/foreign/${name}.~1~`));
    setFree(4 * GIB);
    job.remove();
    await runJob(() => {}, undefined, ofB());
    expect(keptTexts(dir, state)).toEqual({ 'lasting/a.txt.~1~': 'a.txt', 'state/spare/a.key.~1~': 'a.key' });
  });

  test.each([
    ['its kept folder is taken', () => fs.writeFileSync(keptFolderIn(dir), '')],
    ['its disk has gone', (job) => job.writeReport({ kept: [], before: { ...job.readReport().before, device: -1 } })],
  ])('keeps a lasting copy for the next job in a folder if %s', async (_, spoil) => {
    write('a.txt', 'mine');
    const { job, order } = await beginJob();
    write('a.txt', 'new');
    spoil(job);
    await settleCopies(job, order);
    expect([keptTexts(dir), job.readReport().kept.map((path) => fs.readFileSync(path, 'utf8'))]).toEqual([
      {},
      ['mine'],
    ]);
    fs.rmSync(keptFolderIn(dir), { force: true });
    await runJob(() => {}, undefined, ofB());
    expect(keptTexts(dir, state)).toEqual({ 'lasting/a.txt.~1~': 'mine' });
  });
});

test('a job makes at most 256 spare copies, and corrections beside them', async () => {
  const names = Array.from({ length: 260 }, (_, at) => `a/${at}`);
  const known = await runJob(() => names.map((name) => write(name, 'one')));
  await beginJob(known);
  expect(keys()).toHaveLength(256);
  write('a/259', 'corrected');
  await runJob(() => names.map((name) => write(name, 'two')), known);
  expect(keptTexts(dir)).toEqual({ 'edited/a/259.~1~': 'corrected' });
});

test('a correction stays for good once its input has left', async () => {
  let known = await runJob(() => ['a.txt', 'a.srt'].map((name) => write(name, 'one')));
  write('a.txt', 'corrected');
  known = await runJob(() => write('a.txt', 'two'), known, { hasLeft: true });
  write('a.srt', 'corrected later');
  await runJob(() => write('a.srt', 'two'), known);
  expect(keptTexts(dir, state)).toEqual({
    'lasting/a.srt.~1~': 'one',
    'lasting/a.srt.~2~': 'corrected later',
    'lasting/a.txt.~1~': 'corrected',
  });
});

test('an edited film behind a link that the task has made is not copied', async () => {
  resize('film', 65 * MIB);
  const known = await runJob(() => fs.symlinkSync('film', `${dir}/a.mkv`));
  resize('film', 66 * MIB);
  await beginJob(known);
  expect(keys()).toEqual([]);
});
