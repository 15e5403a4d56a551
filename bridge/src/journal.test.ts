import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import Database from 'better-sqlite3';
import { afterEach, expect, it, vi } from 'vitest';
import { openJournal } from './journal.js';

const scope = new Scope();
afterEach(() => scope.close());

it('flushes each commit', async () => {
  const path = join(await scope.tempDir('journal'), 'bridge.sqlite');
  // The setting belongs to the connection, which the journal does not expose.
  const pragma = vi.spyOn(Database.prototype, 'pragma');
  scope.defer('spy', () => pragma.mockRestore());
  scope.use(openJournal(path, 'boot', () => undefined));
  expect(pragma.mock.contexts[0].pragma('synchronous', { simple: true })).toBe(2);
});
