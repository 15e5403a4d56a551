import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Workspace } from './workspace.js';

let base = '';
let dir = '';
let workspace: Workspace;
beforeEach(() => {
  base = realpathSync(mkdtempSync(join(tmpdir(), 'rh-ws-')));
  dir = join(base, 'session');
  mkdirSync(join(dir, 'sub'), { recursive: true });
  writeFileSync(join(base, 'outside'), 'secret');
  workspace = new Workspace(dir);
});
afterEach(() => rmSync(base, { recursive: true, force: true }));

it('a file is not read from outside while somebody swaps files for links', async () => {
  let swapping = true;
  const swap = (async () => {
    for (let turn = 0; swapping; turn += 1) {
      rmSync(join(dir, 'sub'), { recursive: true, force: true });
      if (turn % 2 === 0) symlinkSync(base, join(dir, 'sub'));
      else {
        mkdirSync(join(dir, 'sub'));
        writeFileSync(join(dir, 'sub', 'outside'), 'mine');
      }
      await new Promise((resolve) => setImmediate(resolve));
    }
  })();
  try {
    for (let attempt = 0; attempt < 3_000; attempt += 1) {
      try {
        const handle = await workspace.openForReading('sub/outside');
        const text = await handle.readFile('utf8').finally(() => handle.close());
        expect(text === 'mine' || text === '').toBe(true);
      } catch (error) {
        expect(error).toMatchObject({ code: expect.stringMatching(/^(invalid_path|ENOENT)$/) });
      }
    }
  } finally {
    swapping = false;
    await swap;
  }
});
