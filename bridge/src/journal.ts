/**
 * Stores the bridge's journal in a small SQLite file with mode 0600. It has a row for each remote job that is in
 * progress or has an undelivered message. It holds no URL and no op arguments. A row may hold a lease's token or an
 * unacknowledged result, because a restart needs them.
 */

import { chmodSync, closeSync, existsSync, openSync, renameSync, statSync } from 'node:fs';
import { setSqliteFlush } from '@reelhost/daemon/platform/flush';
import Database from 'better-sqlite3';
import { ConfigError } from './config-error.js';
import { FOREVER, type JournalRow, RESTART_MARGIN_MS } from './core/upstream.js';

/** The version of the file's layout. A file with a newer version is rejected. */
const SCHEMA_VERSION = 1;

export type Journal = ReturnType<typeof journalOf>;

/**
 * Opens the journal. A damaged file is moved aside and does not stop the runner, because the broker also stores the
 * jobs' results.
 *
 * If `rowsOutliveBoot` is false, the journal is flushed to the disk only at SQLite's checkpoints. A flush at each
 * commit would block the event loop, and so delay the renewal of leases.
 */
export function openJournal(
  path: string,
  bootId: string,
  onDamage: (movedTo: string) => void,
  rowsOutliveBoot = true,
): Journal {
  try {
    return journalOf(path, bootId, rowsOutliveBoot);
  } catch (error) {
    if (!isDamage(error) || !existsSync(path)) throw error;
    const aside = `${path}.damaged-${statSync(path).mtimeMs.toFixed(0)}`;
    renameSync(path, aside);
    for (const suffix of ['-wal', '-shm']) if (existsSync(path + suffix)) renameSync(path + suffix, aside + suffix);
    onDamage(aside);
    return journalOf(path, bootId, rowsOutliveBoot);
  }
}

function isDamage(error: unknown): boolean {
  return error instanceof Database.SqliteError && ['SQLITE_CORRUPT', 'SQLITE_NOTADB'].includes(error.code);
}

function journalOf(path: string, bootId: string, rowsOutliveBoot: boolean) {
  closeSync(openSync(path, 'a', 0o600));
  chmodSync(path, 0o600);
  const database = new Database(path, { timeout: 5_000 });
  try {
    database.pragma('journal_mode = WAL');
    setSqliteFlush(database, rowsOutliveBoot ? 'FULL' : 'NORMAL');
    const version = Number(database.pragma('user_version', { simple: true }));
    if (version > SCHEMA_VERSION)
      throw new ConfigError(`${path} was written by a newer reelhost: update, or give another --state-dir`);
    database.exec(
      'CREATE TABLE IF NOT EXISTS jobs (job_id TEXT PRIMARY KEY, boot_id TEXT NOT NULL, lease_until REAL NOT NULL, job TEXT NOT NULL) STRICT',
    );
    database.pragma(`user_version = ${SCHEMA_VERSION}`);
    // Check the whole file now, because damage beyond its first page would otherwise crash the bridge after every
    // restart.
    const found = database.pragma('quick_check(1)', { simple: true });
    if (found !== 'ok') throw new Database.SqliteError(String(found), 'SQLITE_CORRUPT');
    const torn = database.prepare('SELECT 1 FROM jobs WHERE json_valid(job) = 0 LIMIT 1').get();
    if (torn !== undefined) throw new Database.SqliteError('a row is not readable', 'SQLITE_CORRUPT');
  } catch (error) {
    database.close();
    throw error;
  }
  const put = database.prepare(
    'INSERT INTO jobs (job_id, boot_id, lease_until, job) VALUES (?, ?, ?, ?) ON CONFLICT (job_id) DO UPDATE SET boot_id = excluded.boot_id, lease_until = excluded.lease_until, job = excluded.job',
  );
  const remove = database.prepare('DELETE FROM jobs WHERE job_id = ?');
  const write = database.transaction((rows: readonly JournalRow[]) => {
    for (const { id, validUntil, text } of rows) {
      if (text === null) remove.run(id);
      else put.run(id, bootId, validUntil, text);
    }
  });
  return {
    /** The texts of all rows that are still valid. Everything else is removed. */
    restore: (now: number): string[] => {
      database
        .prepare('DELETE FROM jobs WHERE (boot_id <> ? AND lease_until < ?) OR lease_until <= ?')
        .run(bootId, FOREVER, now + RESTART_MARGIN_MS);
      return database.prepare<[], string>('SELECT job FROM jobs').pluck().all();
    },
    /** Commits all rows in one transaction. */
    commit: (rows: readonly JournalRow[]): void => {
      if (rows.length > 0) write.immediate(rows);
    },
    close: (): void => void database.close(),
  };
}
