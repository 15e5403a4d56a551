import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { Journal } from './journal.js';

const scope = new Scope();
afterEach(() => scope.close());

it.each(['full', 'normal'] as const)('with durability %s SQLite flushes past the drive cache', async (durability) => {
  const { database } = scope.use(new Journal(join(await scope.tempDir('flush'), 'broker.sqlite'), durability));
  const settings = ['fullfsync', 'checkpoint_fullfsync', 'synchronous'];
  expect(settings.map((name) => database.pragma(name, { simple: true }))).toEqual([
    1,
    1,
    durability === 'full' ? 2 : 1,
  ]);
});
