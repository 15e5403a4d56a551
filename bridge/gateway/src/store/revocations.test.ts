import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { backUp, restore } from './backup.js';
import { DeviceTable } from './devices.js';
import { migrate } from './migrations.js';
import { SenderTable } from './senders.js';
import { openSqlite, SQLITE_FILE } from './sqlite.js';

const RELEASES = join(import.meta.dirname, '../../tests/releases');
const LATE = 10_000;
let dir: string;
let now: number;
const at = (name: string) => join(dir, name);

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'revocations-'));
  now = 0;
});
afterEach(() => rmSync(dir, { recursive: true }));

/** Opens the live database for a while, as a gateway does. */
async function live(work) {
  const database = openSqlite(at(SQLITE_FILE));
  await migrate(database, ++now);
  const [devices, senders] = [new DeviceTable(database), new SenderTable(database)];
  const accept = (code: string, id: string) => devices.accept(code, { deviceId: id, publicKey: 'k', name: id }, ++now);
  const inviteSender = (id: string, name = id) => senders.invite({ id, name, orgId: 'o' }, `code-${id}`, LATE);
  const add = async (id: string) => {
    await devices.invite(`code-${++now}`, 'o', LATE);
    await accept(`code-${now}`, id);
    if (await inviteSender(id)) await senders.accept(`code-${id}`, 'token', now);
  };
  const revoke = (id: string) => Promise.all([devices.revoke(id, ++now), senders.revoke(id, now)]);
  try {
    return await work({ devices, senders, accept, inviteSender, add, revoke });
  } finally {
    await database.close();
  }
}

const active = () =>
  live(async ({ devices, senders }) =>
    [await devices.list(now), await senders.list()].map((rows) =>
      rows.filter(({ revokedAt }) => revokedAt === null).map((row) => row.deviceId ?? row.id),
    ),
  );

test('a revocation outlasts a backup that lacks the host, and then a later one that has it', async () => {
  await live(({ add }) => add('kept'));
  await backUp(dir, at('monday'));
  await live(({ add }) => add('gone'));
  await backUp(dir, at('tuesday'));
  await live(({ revoke }) => revoke('gone'));
  const bytes = readFileSync(at('tuesday'));
  for (const day of ['monday', 'tuesday'])
    expect(await restore(dir, at(day))).toMatchObject({ keepsRevocations: true });
  expect(await active()).toEqual([['kept'], ['kept']]);
  expect(readFileSync(at('tuesday')).equals(bytes)).toBe(true);
});

test('a host that was invited again after its revocation keeps its access', async () => {
  await live(async ({ add, revoke }) => add('back').then(() => revoke('back')));
  await backUp(dir, at('revoked'));
  await live(({ devices, accept }) => devices.invite('again', 'o', LATE).then(() => accept('again', 'back')));
  await backUp(dir, at('invited'));
  for (const name of ['revoked', 'invited']) await restore(dir, at(name));
  expect((await active())[0]).toEqual(['back']);
});

test.each([['backup'], ['backup backup'], ['earlier backup']])(
  "a revoked host's code and a withdrawn invitation stay useless, unlike open ones: %s",
  async (names) => {
    await active();
    await backUp(dir, at('earlier'));
    await live(async ({ devices, inviteSender }) => {
      for (const code of ['used', 'open']) await devices.invite(code, 'o', LATE);
      for (const id of ['withdrawn', 'renewed', 'open']) await inviteSender(id);
    });
    await backUp(dir, at('backup'));
    await live(async ({ accept, revoke, inviteSender }) => {
      await accept('used', 'gone');
      for (const id of ['gone', 'withdrawn', 'renewed']) await revoke(id);
      // A new invitation deletes the withdrawn one, which a backup without either cannot tell the next restore.
      if (!names.includes('earlier')) await inviteSender('successor', 'renewed');
    });
    for (const name of names.split(' ')) await restore(dir, at(name));
    await live(async ({ accept }) => {
      expect([await accept('used', 'other'), await accept('used', 'gone')]).toEqual(['code_used', 'device_revoked']);
      expect(await accept('open', 'new')).toBe('paired');
    });
    expect(await active()).toEqual([['new'], ['open']]);
  },
);

test.each([
  ['missing', () => rmSync(at(SQLITE_FILE))],
  ['empty', () => writeFileSync(at(SQLITE_FILE), '')],
  ['no database', () => writeFileSync(at(SQLITE_FILE), 'text'.repeat(999))],
  ['cut short', () => writeFileSync(at(SQLITE_FILE), readFileSync(at(SQLITE_FILE)).subarray(0, 20_000))],
  ['partly overwritten', () => writeFileSync(at(SQLITE_FILE), readFileSync(at(SQLITE_FILE)).fill(255, 40_960))],
  ['newly created', () => Promise.resolve(rmSync(at(SQLITE_FILE))).then(active)],
])('a restore succeeds, but promises nothing, if the replaced database is %s', async (_what, damage) => {
  await live(({ add }) => add('kept'));
  await backUp(dir, at('backup'));
  await damage();
  expect(await restore(dir, at('backup'))).toMatchObject({ keepsRevocations: false });
  expect(await active()).toEqual([['kept'], ['kept']]);
});

test.each(readdirSync(RELEASES).filter((name) => /^\d/.test(name)))(
  'a backup of %s gets the revocations, and keeps the version of its tables',
  async (release) => {
    for (const name of [SQLITE_FILE, 'old']) copyFileSync(join(RELEASES, release, 'sqlite', SQLITE_FILE), at(name));
    const versions = async () => {
      const database = openSqlite(at(SQLITE_FILE));
      return await database.run(['SELECT * FROM schema_versions']).finally(() => database.close());
    };
    const before = await versions();
    const ids = (await active()).flat();
    expect(ids).not.toEqual([]);
    await live(({ revoke }) => Promise.all(ids.map(revoke)));
    expect(await restore(dir, at('old'))).toMatchObject({ keepsRevocations: true });
    expect(await versions()).toEqual(before);
    expect(await active()).toEqual([[], []]);
  },
);
