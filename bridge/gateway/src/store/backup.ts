/** Backs up and restores a gateway's SQLite database. A plain copy of the file would miss its write-ahead log. */
import { existsSync, mkdtempSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { replaceFile } from '@reelhost/daemon/fs/file-replacement';
import { takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import { temporaryName } from '@reelhost/daemon/fs/whole-file';
import { flushFile, flushFolder, flushFolderSync } from '@reelhost/daemon/platform/flush';
import Sqlite from 'better-sqlite3';
import { repeatRevocations } from './revocations.js';
import { SQLITE_FILE } from './sqlite.js';

/** What a backup holds. */
export interface BackupContents {
  readonly bytes: number;
  readonly devices: number;
  readonly jobs: number;
  /** How many of the jobs may run again after a restore. */
  readonly unfinishedJobs: number;
}

/**
 * Writes a consistent copy of the database to `file`, even while gateways run. If `file` exists, it is overwritten only
 * if it is an earlier backup.
 */
export async function backUp(stateDir: string, file: string): Promise<BackupContents> {
  const source = join(stateDir, SQLITE_FILE);
  if (!existsSync(source)) {
    throw new Error(`${stateDir} has no ${SQLITE_FILE}; check --state-dir, or use pg_dump for a gateway on PostgreSQL`);
  }
  if (!existsSync(dirname(file))) throw new Error(`the folder ${dirname(file)} does not exist`);
  if (existsSync(file) && !isBackup(file)) throw new Error(`${file} exists and is not a backup; name another file`);
  return await copy(source, file);
}

/**
 * Replaces a stopped gateway's database with the backup in `file`. The previous database's revocations are repeated,
 * and it is moved into a new folder, which is returned as `replaced`.
 */
export async function restore(
  stateDir: string,
  file: string,
): Promise<
  BackupContents & {
    /** Where the previous database is now. Null if there was none. */
    replaced: string | null;
    /** False if the revocations since the backup are not all known. */
    keepsRevocations: boolean;
  }
> {
  if (!existsSync(file)) throw new Error(`${file} does not exist`);
  takeStateFolder(stateDir);
  const target = join(stateDir, SQLITE_FILE);
  let replaced: string | null = null;
  let keepsRevocations = false;
  const contents = await copy(file, target, (partial) => {
    if (isInUse(target)) throw new Error(`a gateway is using ${stateDir}; stop it first`);
    keepsRevocations = repeatRevocations(target, partial);
    // Move the write-ahead log away too, or SQLite would apply it to the restored file.
    for (const name of ['', '-wal', '-shm'].map((suffix) => SQLITE_FILE + suffix)) {
      if (!existsSync(join(stateDir, name))) continue;
      replaced ??= mkdtempSync(join(stateDir, 'replaced-'));
      renameSync(join(stateDir, name), join(replaced, name));
    }
    if (replaced !== null) for (const folder of [replaced, stateDir]) flushFolderSync(folder);
  });
  return { ...contents, replaced, keepsRevocations };
}

/** Copies a database. The copy gets the name `target` only when it is complete and flushed. */
async function copy(source: string, target: string, beforeRename?: (partial: string) => void): Promise<BackupContents> {
  const partial = `${temporaryName(target)}.part`;
  writeFileSync(partial, '', { mode: 0o600, flag: 'wx' });
  try {
    reading(source, (database) => database.prepare('VACUUM INTO ?').run(partial));
    const contents = contentsOf(partial);
    await flushFile(partial);
    beforeRename?.(partial);
    await replaceFile(partial, target);
    await flushFolder(dirname(target));
    return contents;
  } catch (cause) {
    if (!(cause instanceof Sqlite.SqliteError)) throw cause;
    throw new Error(`cannot copy ${source} as a gateway database: ${cause.message}; nothing has changed`, { cause });
  } finally {
    rmSync(partial, { force: true });
  }
}

function contentsOf(file: string): BackupContents {
  const query = `SELECT (SELECT count(*) FROM runner_devices) AS devices, count(*) AS jobs,
    count(*) - count(finished_at) AS unfinishedJobs FROM runner_jobs`;
  const counts = reading(file, (database) => database.prepare(query).get()) as Omit<BackupContents, 'bytes'>;
  return { bytes: statSync(file).size, ...counts };
}

/** Whether `file` is a backup: a gateway's database that is not in WAL mode. A live database is in WAL mode. */
function isBackup(file: string): boolean {
  try {
    contentsOf(file);
    return reading(file, (database) => database.pragma('journal_mode', { simple: true })) !== 'wal';
  } catch {
    return false;
  }
}

/**
 * Whether a process has the database open. It tries to take an exclusive lock, which fails if a connection is open,
 * because every connection in WAL mode holds a shared lock. A damaged file counts as unused.
 */
function isInUse(file: string): boolean {
  if (!existsSync(file)) return false;
  const database = new Sqlite(file, { timeout: 0 });
  try {
    database.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE');
    return false;
  } catch (cause) {
    return cause instanceof Sqlite.SqliteError && cause.code.startsWith('SQLITE_BUSY');
  } finally {
    database.close();
  }
}

function reading<T>(file: string, read: (database: Sqlite.Database) => T): T {
  const database = new Sqlite(file, { readonly: true });
  try {
    return read(database);
  } finally {
    database.close();
  }
}
