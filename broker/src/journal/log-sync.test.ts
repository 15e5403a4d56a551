/** A power cut cannot be observed from here, but a flush that fails can: it shows which file was flushed, and how. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { Journal } from './journal.js';
import { LogSync } from './log-sync.js';

const scope = new Scope();
afterEach(() => scope.close());

test.runIf(requires('linux'))('both kinds of flush reach the write-ahead log, and report its error', async () => {
  const database = join(await scope.tempDir('sync'), 'broker.sqlite');
  // Linux refuses to flush this device.
  symlinkSync('/dev/null', `${database}-wal`);
  const log = scope.use(new LogSync(database));
  expect(() => log.now()).toThrow(/EINVAL.*sync/);
  expect(await new Promise((resolve) => log.later(resolve))).toMatchObject({ code: 'EINVAL' });
});

test('a journal leaves the flush to its caller only with durability full, and still flushes checkpoints', async () => {
  const folder = await scope.tempDir('sync');
  expect(scope.use(new Journal(join(folder, 'normal.sqlite'), 'normal')).wal()).toBeNull();
  const journal = scope.use(new Journal(join(folder, 'full.sqlite'), 'full'));
  expect(journal.wal()).toBeInstanceOf(LogSync);
  expect(journal.database.pragma('synchronous', { simple: true })).toBe(1);
});
