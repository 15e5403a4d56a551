import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { openSqlite } from './sqlite.js';

const scope = new Scope();
afterEach(() => scope.close());

const [NORMAL, FULL] = [1, 2];
const FLUSHED = ['SELECT synchronous FROM pragma_synchronous'] as const;
const UNFLUSHED = [...FLUSHED, {}, 'unflushed'] as const;

test('a transaction is flushed unless all its statements waive that, also after one that failed', async () => {
  const database = scope.use(openSqlite(join(await scope.tempDir('sqlite'), 'gateway.sqlite')));
  const level = async (...statements) => (await database.run(...statements))[0][0].synchronous;
  expect(await level(FLUSHED)).toBe(FULL);
  expect(await level(UNFLUSHED)).toBe(NORMAL);
  expect(await level(UNFLUSHED, FLUSHED)).toBe(FULL);
  await expect(database.run(['SELECT * FROM absent', {}, 'unflushed'])).rejects.toThrow('no such table');
  expect(await level(FLUSHED)).toBe(FULL);
});
