import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import Database from 'better-sqlite3';
import { afterEach, expect, it, vi } from 'vitest';
import { openJournal } from './journal.js';
import { UPSTREAMS } from './upstreams/index.js';

const scope = new Scope();
afterEach(() => scope.close());

it.each([
  ['bencher', 'each commit', 2],
  ['reelbolt', 'only around checkpoints', 1],
])('the journal of %s flushes %s', async (name, _when, level) => {
  const { rowsOutliveBoot } = UPSTREAMS.find(({ protocol }) => protocol === name);
  const path = join(await scope.tempDir('journal'), 'bridge.sqlite');
  // The setting belongs to the connection, which the journal does not expose.
  const pragma = vi.spyOn(Database.prototype, 'pragma');
  scope.defer('spy', () => pragma.mockRestore());
  scope.use(openJournal(path, 'boot', () => undefined, rowsOutliveBoot));
  expect(pragma.mock.contexts[0].pragma('synchronous', { simple: true })).toBe(level);
});
