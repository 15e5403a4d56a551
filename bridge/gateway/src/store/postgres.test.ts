/** Transactions that share a COMMIT keep what each of them promises alone. */
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { PostgresServer, requires, Scope, until } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { type Database, DatabaseAway } from './database.js';
import { migrate } from './migrations.js';
import { openPostgres } from './postgres.js';
import { SparedDatabase } from './spared.js';

const scope = new Scope();
const shared = new Scope();
const its = test.runIf(requires('postgres'));
let server: PostgresServer;
let url: string;
let database: Database;
let other: Database;

beforeAll(async () => {
  server = await PostgresServer.run(shared);
});
afterAll(() => shared.close());
beforeEach(async () => {
  url = await server.database();
  const open = (): Database => {
    const opened = openPostgres(url);
    scope.defer('database', () => opened.close());
    return opened;
  };
  [database, other] = [open(), open()];
  await database.run(['CREATE TABLE seats (id INTEGER PRIMARY KEY, name TEXT)']);
});
afterEach(() => scope.close());

const numbers = Array.from({ length: 100 }, (_unused, at) => at);
const take = (id: number, name: string): Promise<unknown> =>
  database.run(
    ['INSERT INTO seats VALUES (:id, :name) RETURNING name', { id, name }],
    ['SELECT count(*) AS mine FROM seats WHERE name = :name', { name }],
  );

its('each gets its own rows, and only the faulty ones fail, with nothing written', async () => {
  const ends = await Promise.allSettled(numbers.map((at) => take(at % 90, `guest-${at}`)));
  expect(ends.slice(0, 90)).toEqual(
    numbers.slice(0, 90).map((at) => ({ status: 'fulfilled', value: [[{ name: `guest-${at}` }], [{ mine: 1 }]] })),
  );
  expect(ends.slice(90)).toEqual(
    Array.from({ length: 10 }, () => ({ status: 'rejected', reason: expect.objectContaining({ code: '23505' }) })),
  );
  expect(await other.run(['SELECT count(*) AS seats FROM seats'])).toEqual([[{ seats: 90 }]]);
});

its('a transaction takes one round trip: it commits although no reply arrives', async () => {
  const [folder, name] = [await scope.tempDir('relay'), '.s.PGSQL.5432'];
  const upstream = connect(join(server.folder, name));
  const relay = createServer((socket) => socket.pipe(upstream).pipe(socket)).listen(join(folder, name));
  scope.defer('relay', () => void relay.close());
  const deaf = scope.use(openPostgres(url.replace(encodeURIComponent(server.folder), encodeURIComponent(folder))));
  await deaf.run(['DELETE FROM seats']);
  upstream.pause();
  const replies = deaf.run(['INSERT INTO seats VALUES (1)'], ['INSERT INTO seats VALUES (2) RETURNING id']);
  await until(async () => (await other.run(['SELECT id FROM seats']))[0]?.length === 2);
  upstream.resume();
  expect(await replies).toEqual([[], [{ id: 2 }]]);
});

its('a transaction behind a faulty one succeeds, even if its statement was new to the server', async () => {
  // 64 leave together. The last one follows at once, and the server meets its statement in the failed transaction first.
  const rename = (name: string): Promise<unknown> => database.run(['UPDATE seats SET name = :name', { name }]);
  const ends = await Promise.allSettled([take(1, 'a'), take(1, 'b'), ...numbers.slice(0, 63).map(() => rename('c'))]);
  expect(ends.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', ...Array(63).fill('fulfilled')]);
});

its('two gateways that lock the same rows in opposite order both get their turn', async () => {
  await Promise.all(numbers.slice(0, 20).map((id) => take(id, 'nobody')));
  const rename = (by: Database, ids: readonly number[], name: string): Promise<unknown>[] =>
    ids.map((id) => by.run(['UPDATE seats SET name = name || :name WHERE id = :id', { id, name }]));
  const ids = numbers.slice(0, 20);
  for (let round = 0; round < 5; round += 1) {
    await Promise.all([...rename(database, ids, 'a'), ...rename(other, ids.toReversed(), 'b')]);
  }
  const [rows] = await other.run(['SELECT DISTINCT length(name) AS length FROM seats']);
  expect(rows).toEqual([{ length: 'nobody'.length + 10 }]);
});

its('all hear it when the server is lost, also those that wait', async () => {
  const under = Promise.allSettled(numbers.map((id) => take(id, 'guest')));
  await server.stop();
  scope.defer('server', () => server.restart());
  const ends = [...(await under), ...(await Promise.allSettled(numbers.map((id) => take(id, 'late'))))];
  const lost = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason] : []));
  expect(lost.length).toBeGreaterThanOrEqual(100);
  expect(lost.every((reason) => reason instanceof DatabaseAway)).toBe(true);
});

its('leaves a server that only reads, because another one has taken its place', async () => {
  const allow = (reading: 'on' | 'off'): Promise<unknown> =>
    other.run([`ALTER DATABASE ${/\w+(?=\?)/.exec(url)} SET default_transaction_read_only = ${reading}`]);
  await allow('on');
  const late = openPostgres(url);
  scope.defer('database', () => late.close());
  const sit = (): Promise<unknown> => late.run(['INSERT INTO seats VALUES (1, NULL)']);
  await expect(late.run(['SELECT id FROM seats'])).rejects.toThrow('is read-only');
  await expect(sit()).rejects.toThrow(DatabaseAway);
  await allow('off');
  await until(() => sit().then(() => true));
});

its('replaces a connection that has become read-only', async () => {
  await database.run(['SET default_transaction_read_only = on']);
  await expect(take(1, 'a')).rejects.toThrow('25006');
  expect(await take(1, 'a')).toEqual([[{ name: 'a' }], [{ mine: 1 }]]);
});

its('the probe commits a write to one row, and changes no value', async () => {
  await migrate(database, 7);
  const look = () =>
    other.run(
      ['SELECT * FROM schema_versions ORDER BY version'],
      ['SELECT xmin FROM schema_versions ORDER BY version'],
    );
  const [values, writers] = await look();
  for (let probes = 0; probes < 2; probes += 1) await new SparedDatabase(database).probe();
  const [valuesNow, writersNow] = await look();
  expect(valuesNow).toEqual(values);
  expect(writersNow.filter((row, at) => row['xmin'] !== writers[at]['xmin'])).toHaveLength(1);
});

its('the probe succeeds for a role that may only read the table of versions', async () => {
  await migrate(database, 7);
  await database.run(['CREATE ROLE limited LOGIN'], ['GRANT SELECT ON schema_versions TO limited']);
  const limited = openPostgres(url.replace('test@', 'limited@'));
  scope.defer('database', () => limited.close());
  await expect(new SparedDatabase(limited).probe()).resolves.toBeUndefined();
});

its('goes on after a newer gateway has added a column', async () => {
  const look = (): Promise<unknown> => database.run(['SELECT * FROM seats']);
  await Promise.all(numbers.slice(0, 3).map(look));
  await other.run(['ALTER TABLE seats ADD COLUMN price INTEGER']);
  await until(() => Promise.all(numbers.slice(0, 3).map(look)));
});

its('closes although the server stands still', async () => {
  const asked = await Promise.all(numbers.slice(0, 3).map(() => database.run(['SELECT pg_backend_pid() AS pid'])));
  const pids = asked.map(([rows]) => Number(rows?.[0]?.['pid']));
  const signal = (name: 'SIGSTOP' | 'SIGCONT'): void => {
    for (const pid of pids) process.kill(pid, name);
  };
  signal('SIGSTOP');
  scope.defer('server', () => signal('SIGCONT'));
  await database.close();
});
