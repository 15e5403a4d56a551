/** Stores the secrets that all gateways of one database share. The first gateway that needs a secret generates it. */
import { randomBytes } from 'node:crypto';
import type { Database } from './database.js';
import { migrate } from './migrations.js';

/** Returns the named secret, 32 random bytes, as base64url. Migrates the database first. @throws {DatabaseAway} */
export async function sharedSecret(database: Database, name: string): Promise<string> {
  await migrate(database, Date.now());
  return Buffer.from(await sharedKey(database, name)).toString('base64url');
}

/** Returns the bytes of the named secret, and generates it if it is missing. The database must be migrated. */
export async function sharedKey(database: Database, name: string): Promise<Uint8Array> {
  const [, rows] = await database.run(
    [
      'INSERT INTO secrets VALUES (:name, :key) ON CONFLICT (name) DO NOTHING',
      { name, key: new Uint8Array(randomBytes(32)) },
    ],
    ['SELECT value FROM secrets WHERE name = :name', { name }],
  );
  return new Uint8Array(rows?.[0]?.['value'] as Uint8Array);
}
