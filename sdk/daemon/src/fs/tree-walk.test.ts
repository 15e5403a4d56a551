import { chmodSync, mkdtempSync, rmdirSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openFolder } from './tree-walk.js';

test.each([
  ['555', '755'],
  ['550', '750'],
  ['000', '700'],
])("opening a folder of mode %s changes only its owner's rights", async (before, after) => {
  const path = mkdtempSync(join(tmpdir(), 'tree-walk-'));
  onTestFinished(() => rmdirSync(path));
  chmodSync(path, before);
  await (await openFolder(path)).close();
  expect((statSync(path).mode & 0o777).toString(8)).toBe(after);
});
