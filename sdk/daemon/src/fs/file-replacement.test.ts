/** The refusals that a real server does not make on request. fixtures/share-guest has the tests on real SMB. */
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test, vi } from 'vitest';
import { flushFile } from '../platform/flush.js';
import { isSetAside, replaceFile } from './file-replacement.js';
import { flushTree } from './program-output.js';

// From linux/magic.h.
const [CIFS, SMB2, NFS] = [0xff534d42, 0xfe534d42, 0x6969];
const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK } = fs.constants;

let dir: string;
const at = (name: string) => join(dir, name);
const errorOf = (code: string) => Object.assign(new Error(code), { code });
const replace = () => replaceFile(at('new'), at('out'));
const mountAs = (type: number) => vi.spyOn(fs.promises, 'statfs').mockResolvedValue({ type } as fs.StatsFs);
const contents = () =>
  Object.fromEntries(
    fs.readdirSync(dir).map((name) => [isSetAside(name) ? 'aside' : name, fs.readFileSync(at(name), 'utf8')]),
  );

/** Each rename takes the next outcome: `ok`, an error's code, or `lost` for one that is made and then reports EIO. */
function renames(...outcomes: string[]) {
  return vi.spyOn(fs.promises, 'rename').mockImplementation(async (from, to) => {
    const outcome = outcomes.shift() ?? 'ok';
    if (outcome === 'ok' || outcome === 'lost') fs.renameSync(from, to);
    if (outcome !== 'ok') throw errorOf(outcome === 'lost' ? 'EIO' : outcome);
  });
}

beforeEach(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'replace-'));
  fs.writeFileSync(at('new'), 'new');
  fs.writeFileSync(at('out'), 'old');
  mountAs(SMB2);
  return () => {
    vi.restoreAllMocks();
    fs.rmSync(dir, { recursive: true });
  };
});

test.each([
  ['NFS', () => mountAs(NFS)],
  ['a file system without statfs', () => mountAs(NFS).mockRejectedValue(errorOf('ENOSYS'))],
])('%s keeps its atomic rename, and its flush opens nothing for writing', async (_, mount) => {
  mount();
  const [rename, open] = [renames(), vi.spyOn(fs.promises, 'open')];
  await flushFile(at('new'));
  await replace();
  expect(open.mock.calls).toEqual([[at('new'), 'r']]);
  expect(rename.mock.calls).toEqual([[at('new'), at('out')]]);
});

test.each([CIFS, SMB2])(
  'on SMB of type %i, no rename has an existing target, even if two outputs arrive at once',
  async (type) => {
    mountAs(type);
    renames().mockImplementation(async (from, to) => {
      if (fs.existsSync(to)) throw errorOf('EACCES');
      fs.renameSync(from, to);
    });
    fs.writeFileSync(at('newer'), 'newer');
    vi.spyOn(fs.promises, 'lstat').mockImplementation(async (path) => fs.lstatSync(path));
    await Promise.all([replace(), replaceFile(at('newer'), at('out'))]);
    expect(contents()).toEqual({ out: 'newer' });
  },
);

test('a folder is never moved aside', async () => {
  fs.mkdirSync(at('folder'));
  await expect(replaceFile(at('new'), at('folder'))).rejects.toMatchObject({ code: 'EISDIR' });
  expect(fs.readdirSync(dir).sort()).toEqual(['folder', 'new', 'out']);
});

test('an old file that cannot be moved aside is replaced by a plain rename', async () => {
  renames('EACCES');
  await replace();
  expect(contents()).toEqual({ out: 'new' });
});

test.each([
  [['ok', 'ENOSPC'], 'ENOSPC'],
  [['EBUSY', 'EACCES'], 'EACCES'],
  [['lost'], 'EIO'],
])('after the renames %j, the old file has its name', async (outcomes, code) => {
  renames(...outcomes);
  await expect(replace()).rejects.toMatchObject({ code, message: code });
  expect(contents()).toEqual({ out: 'old', new: 'new' });
});

test('an old file that cannot be put back stays, and the error names it', async () => {
  renames('ok', 'EHOSTDOWN', 'EHOSTDOWN');
  const error = await replace().catch((thrown) => thrown);
  expect(contents()).toEqual({ aside: 'old', new: 'new' });
  expect(error.message).toContain(`restore it from ${fs.readdirSync(dir).find(isSetAside)}`);
});

test('a replacement succeeds even if the old file cannot be removed', async () => {
  vi.spyOn(fs.promises, 'unlink').mockRejectedValue(errorOf('EIO'));
  await replace();
  expect(contents()).toEqual({ aside: 'old', out: 'new' });
});

test('a flush on SMB opens a file for writing, and for reading if that is refused', async () => {
  const open = vi.spyOn(fs.promises, 'open').mockRejectedValueOnce(errorOf('EBUSY'));
  await flushFile(at('new'));
  expect(open.mock.calls.map(([, flags]) => flags)).toEqual([O_RDWR, O_RDONLY]);
});

test('a flush of a tree on SMB opens only its files for writing, and still follows no link', async () => {
  fs.mkdirSync(at('folder'));
  const open = vi.spyOn(fs.promises, 'open');
  await flushTree(dir, { entries: 10, depth: 2 }, () => true);
  const writable = open.mock.calls.map(([, flags]) => Number(flags)).filter((flags) => flags & O_RDWR);
  expect(writable).toEqual(Array(2).fill(O_RDWR | O_NOFOLLOW | O_NONBLOCK));
});
