import { chmodSync, mkdtempSync, rmdirSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { forEachName, openFolder } from './tree-walk.js';

test('a call that fails while names are still read is reported after the other calls have ended', async () => {
  async function* names() {
    yield Buffer.from('bad');
    await nextTurn();
    yield Buffer.from('slow');
  }
  let running = 0;
  const walk = forEachName(names(), async (name) => {
    if (String(name) === 'bad') throw new Error('failed');
    running += 1;
    await nextTurn();
    running -= 1;
  });
  await expect(walk).rejects.toThrow('failed');
  expect(running).toBe(0);
});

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
