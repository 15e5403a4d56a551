/** What takes longer than the time limit of a statement. */
import { PostgresServer, requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { openPostgres } from './postgres.js';

const scope = new Scope();
afterEach(() => scope.close());

test.runIf(requires('postgres'))('the tables of a large queue are updated without a time limit', async () => {
  const server = await PostgresServer.run(scope);
  const database = openPostgres(await server.database());
  scope.defer('database', () => database.close());
  await database.run(['CREATE TABLE jobs (id BIGINT)'], ['INSERT INTO jobs VALUES (11)']);
  await database.run(
    ['CREATE TABLE waited AS SELECT id, CAST(pg_sleep(id) AS TEXT) FROM jobs'],
    ['CREATE INDEX ids ON waited (id)'],
  );
  expect(await database.run(['SELECT id FROM waited'])).toEqual([[{ id: 11 }]]);
});
