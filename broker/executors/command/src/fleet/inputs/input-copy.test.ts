import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DEFAULT_INPUT_LIMITS } from '@reelhost/daemon/tasks/offered-args';
import { expect, onTestFinished, test, vi } from 'vitest';
import { copyInputs } from './input-copy.js';

test('other work runs in the middle of a large file, and a cancel ends the copy there', async () => {
  const top = fs.mkdtempSync(join(tmpdir(), 'inputs-'));
  onTestFinished(() => fs.rmSync(top, { recursive: true }));
  const [list, pack, root] = ['list', 'pack', 'in'].map((name) => join(top, name));
  const file = { path: 'large', bytes: 4 * 1024 ** 2, pack: 0, offset: 0, mtimeMs: 0, executable: false };
  fs.writeFileSync(list, JSON.stringify({ args: { assets: 'large' }, folders: [], files: [file] }));
  fs.writeFileSync(pack, Buffer.alloc(file.bytes));
  let now = 0;
  const slowDisk = vi.spyOn(performance, 'now').mockImplementation(() => (now += 1_000));
  onTestFinished(() => slowDisk.mockRestore());
  const copiedBytes = () => fs.statSync(join(root, 'large'), { throwIfNoEntry: false })?.size ?? 0;

  const cancel = new AbortController();
  const rules = { task: 't', names: ['assets'], ...DEFAULT_INPUT_LIMITS };
  const job = { signal: cancel.signal, terms: { hostReserveBytes: 0 } };
  const copy = copyInputs({ list, packs: [pack] }, rules, root, job);
  while (copiedBytes() === 0) await Promise.race([copy, nextTurn()]);
  cancel.abort(new Error('cancelled'));
  await expect(copy).rejects.toThrow('cancelled');
  expect(copiedBytes()).toBeLessThan(file.bytes);
});
