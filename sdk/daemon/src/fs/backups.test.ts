import * as fs from 'node:fs';
import { link, lstat, rename } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { tryBackupName } from './backups.js';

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

  test('a file gets a free name with its mode and time, and never a taken one', async () => {
    for (const name of ['a', 'a.~1~']) fs.writeFileSync(at(name), name, { mode: 0o400 });
    fs.utimesSync(at('a'), 1, 1);
    expect([await tryBackupName(at('a'), at('a.~1~')), await tryBackupName(at('a'), at('a.~2~'))]).toEqual([
      false,
      true,
    ]);
    const { mode, mtimeMs } = fs.statSync(at('a.~2~'));
    expect([read(at('a.~1~')), read(at('a.~2~')), mode & 0o777, mtimeMs]).toEqual(['a.~1~', 'a', 0o400, 1_000]);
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
      await expect(tryBackupName(at('a'), at('a.~1~'))).rejects.toEqual({ code: 'EIO' });
      vi.mocked(lstat).mockReset();
      expect(read(at('a.~1~'))).toBe('old');
    });
  }
});
