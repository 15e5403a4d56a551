import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { keptPaths, keptTexts } from '@reelhost/fixtures/harness';
import { beforeEach, expect, test, vi } from 'vitest';
import { keptFolderIn } from '../fs/kept-folder.js';
import { diskSpace } from '../platform/disk-space.js';
import { byteName } from './byte-paths.js';
import { limitEdited } from './edited-copies.js';
import { copyToKept, moveToKept } from './kept-copies.js';
import { limitSpares, missingBytesOf, sweepSpares } from './spare-copies.js';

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

async function keep(name: string, text: string, kind = 'spare', bytes?: number) {
  write(name, text);
  if (bytes !== undefined) fs.truncateSync(join(dir, name), bytes);
  const copies = await moveToKept(dir, [{ name: byteName(name), kind }]);
  fs.rmSync(join(dir, name));
  await limitSpares(dir, copies);
  await limitEdited(dir, copies);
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
  await keep('b', 'lasting', 'lasting');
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
    await keep('a', 'lasting', 'lasting');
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
  await keep('b', 'lasting', 'lasting');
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
  expect(await copyToKept(dir, [{ name: 'a', kind: 'spare' }], 'job')).toEqual([undefined]);
  await expect(copyToKept(dir, [{ name: 'a', kind: 'lasting' }], 'job')).rejects.toThrow('move it away');
});

test('while 1 GiB is free, the newest 1 GiB of spare copies stays, and the older ones go', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  for (const [name, bytes] of Object.entries({ a: 600 * MIB, b: 600 * MIB, c: 1, d: 2 * GIB })) {
    vi.setSystemTime(Date.now() + 1_000);
    await keep(name, '');
    fs.truncateSync(keptPaths(dir)[`spare/${name}.~1~`], bytes);
  }
  const sweep = async (freeBytes: number, reserveBytes = 0) => {
    vi.mocked(diskSpace).mockResolvedValue({ freeBytes, totalBytes: 100 * GIB });
    await sweepSpares(dir, { reserveBytes });
    return Object.keys(keptPaths(dir))
      .map((key) => key['spare/'.length])
      .join('');
  };
  expect(await sweep(10 * GIB)).toBe('abcd');
  expect(await sweep(10 * GIB - 1)).toBe('bcd');
  expect(await sweep(GIB, 256 * MIB)).toBe('bc');
  expect(await sweep(GIB - 1)).toBe('c');
  expect(await sweep(20 * GIB, 20 * GIB)).toBe('');
});

test.each([
  [1, 10],
  [20 * MIB, 3],
  [70 * MIB, 2],
])(
  'of edited copies with %d bytes, a name keeps the %d newest, at any age and on a short disk',
  async (bytes, count) => {
    vi.useFakeTimers({ toFake: ['Date'] });
    await keep('a', 'lasting', 'lasting');
    await keep('a.b', 'other', 'edited');
    for (let edit = 1; edit <= 12; edit += 1) {
      vi.setSystemTime(Date.now() + 1_000);
      await keep('a', '', 'edited', bytes + edit);
    }
    setFree(0);
    await sweepSpares(dir, { now: Date.now() + 400 * DAY });
    const edits = Array.from({ length: count }, (_, at) => bytes + 13 - count + at);
    expect(Object.values(keptPaths(dir)).map((path) => fs.statSync(path).size)).toEqual([5, ...edits, 7]);
  },
);
