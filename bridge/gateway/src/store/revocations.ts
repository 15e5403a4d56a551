/**
 * Repeats the revocations of a SQLite database in the backup that replaces it. Either may be from an older release.
 * Neither is migrated, because a restore is also the way back to an older release.
 */
import { setSqliteFlush } from '@reelhost/daemon/platform/flush';
import Sqlite from 'better-sqlite3';

/**
 * For each table, what to read from the replaced database, and what to run in the backup for each row. No step deletes
 * a row, and revoked rows that the backup lacks are added, so that the next restore finds the revocations again.
 */
const STEPS = [
  {
    table: 'runner_devices',
    read: 'SELECT * FROM runner_devices WHERE revoked_at IS NOT NULL',
    // A revocation does not apply to a later pairing of the same device.
    write: `INSERT INTO runner_devices (device_id, org_id, public_key, created_at, revoked_at)
      VALUES (:device_id, :org_id, :public_key, :created_at, :revoked_at)
      ON CONFLICT (device_id) DO UPDATE SET revoked_at = :revoked_at WHERE revoked_at IS NULL AND created_at <= :created_at`,
  },
  {
    // A revoked host must not join again with a code that was still unused at the time of the backup.
    table: 'invitations',
    read: 'SELECT invitations.* FROM invitations JOIN runner_devices USING (device_id) WHERE revoked_at IS NOT NULL',
    write: `INSERT INTO invitations (code_hash, org_id, expires_at, used_at, device_id)
      VALUES (:code_hash, :org_id, :expires_at, :used_at, :device_id)
      ON CONFLICT (code_hash) DO UPDATE SET used_at = :used_at, device_id = :device_id WHERE used_at IS NULL`,
  },
  {
    // A sender's withdrawn invitation is deleted when its name is invited again, so only that new row tells of it.
    table: 'senders',
    read: 'SELECT name, json_group_array(id) AS ids FROM senders GROUP BY name',
    write: `UPDATE senders SET revoked_at = coalesce(revoked_at, unixepoch() * 1000)
      WHERE name = :name AND token_hash IS NULL AND id NOT IN (SELECT value FROM json_each(:ids))
      AND EXISTS (SELECT 1 FROM json_each(:ids) WHERE value NOT IN (SELECT id FROM senders))`,
  },
  {
    table: 'senders',
    read: 'SELECT * FROM senders WHERE revoked_at IS NOT NULL',
    write: `INSERT INTO senders (id, name, org_id, code_hash, expires_at, token_hash, joined_at, revoked_at)
      VALUES (:id, :name, :org_id, :code_hash, :expires_at, :token_hash, :joined_at, :revoked_at)
      ON CONFLICT (id) DO UPDATE SET revoked_at = coalesce(revoked_at, :revoked_at)`,
  },
];

/** The time at which a database was created, which its backups share. */
const ORIGIN = 'SELECT made_at FROM schema_versions WHERE version = 1';

/**
 * Repeats all revocations that can be read, and flushes them.
 * @returns false if some may be missing, because `replaced` is missing or damaged, or was created apart from the backup
 */
export function repeatRevocations(replaced: string, restored: string): boolean {
  const origin = rowsOf(replaced, 'schema_versions', ORIGIN);
  const database = new Sqlite(restored);
  try {
    database.pragma('journal_mode = MEMORY');
    setSqliteFlush(database, 'FULL');
    let isComplete = JSON.stringify(origin) === JSON.stringify(database.prepare(ORIGIN).all());
    database.exec('BEGIN');
    for (const { table, read, write } of STEPS.filter(({ table }) => hasTable(database, table))) {
      const rows = rowsOf(replaced, table, read);
      if (rows === undefined) isComplete = false;
      const statement = database.prepare(write);
      for (const row of rows ?? []) statement.run(row);
    }
    database.exec('COMMIT');
    return isComplete;
  } finally {
    database.close();
  }
}

/** Returns no rows if the database is older than the table, and undefined if it cannot be read. */
function rowsOf(file: string, table: string, query: string): unknown[] | undefined {
  let database: Sqlite.Database | undefined;
  try {
    database = new Sqlite(file, { readonly: true });
    return hasTable(database, table) ? database.prepare(query).all() : [];
  } catch {
    return undefined;
  } finally {
    database?.close();
  }
}

function hasTable(database: Sqlite.Database, name: string): boolean {
  return database.prepare('SELECT 1 FROM sqlite_schema WHERE name = ?').get(name) !== undefined;
}
