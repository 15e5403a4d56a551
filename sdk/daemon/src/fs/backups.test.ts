import * as fs from 'node:fs';
import { link, lstat, rename } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { isBackup, keepBackups } from './backups.js';

vi.mock('node:fs/promises', async (real) => {
  const all = await real<typeof fs.promises>();
  return { ...all, link: vi.fn(), lstat: vi.fn(all.lstat), rename: vi.fn(all.rename) };
});

let dir: string;
const at = (name: string) => join(dir, name);
const read = (path: string) => fs.readFileSync(path, 'utf8');

describe.each(['with', 'without'])('on a disk %s hard links', (links) => {
  beforeEach(() => {
    vi.mocked(link).mockImplementation(links === 'with' ? fs.promises.link : () => Promise.reject({ code: 'EPERM' }));
    dir = fs.mkdtempSync(join(tmpdir(), 'backups-'));
    return () => fs.rmSync(dir, { recursive: true });
  });

  test('a backup gets the number after the highest existing one', async () => {
    for (const name of ['a', 'a.~2~', 'a.~10~', 'ab.~30~']) fs.writeFileSync(at(name), name, { mode: 0o400 });
    fs.utimesSync(at('a'), 1, 1);
    expect(await keepBackups([at('a')])).toEqual([at('a.~11~')]);
    const { mode, mtimeMs } = fs.statSync(at('a.~11~'));
    expect([read(at('a.~11~')), mode & 0o777, mtimeMs]).toEqual(['a', 0o400, 1_000]);
  });

  if (links === 'without') {
    test('a file survives a rename whose reply was lost', async () => {
      fs.writeFileSync(at('a'), 'old');
      vi.mocked(rename).mockImplementationOnce(async (from, to) => {
        // sshfs goes on to answer from its cache.
        vi.mocked(lstat).mockResolvedValueOnce(fs.lstatSync(to));
        fs.renameSync(from, to);
        throw { code: 'EIO' };
      });
      await expect(keepBackups([at('a')])).rejects.toEqual({ code: 'EIO' });
      vi.mocked(lstat).mockReset();
      expect(read(at('a.~1~'))).toBe('old');
    });
  }

  test('the longest names get backups, which do not replace each other', async () => {
    const paths = ['1', '2'].map((end) => at('ä'.repeat(127) + end));
    for (const path of paths) fs.writeFileSync(path, path);
    expect((await keepBackups(paths)).filter(isBackup).map(read)).toEqual(paths);
  });
});
