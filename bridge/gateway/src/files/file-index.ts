/**
 * Indexes the stored files in a small SQLite database. A file's contents are in a blob, which is a file on disk with a
 * random name, so that a client's key never becomes part of a path. A row is added only when its blob is complete and
 * flushed, so no reader sees a partial file. Several gateways on one computer may share the store's folder.
 */
import { randomBytes } from 'node:crypto';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { setSqliteFlush } from '@reelhost/daemon/platform/flush';
import Database from 'better-sqlite3';
import { type Evictable, ONLY_ORG, PAGE_FILES, type StoredFile } from './file-store.js';

/** A file with the name of its blob. */
export interface FileRow extends StoredFile {
  readonly sha256: string;
  readonly org: string;
  readonly blob: string;
}

/** The index of the files in one built-in store. */
export interface FileIndex {
  /** The key that signs URLs. It stays the same as long as the folder exists. */
  readonly secret: Buffer;
  find(key: string): FileRow | undefined;
  /** Adds or replaces a file. Returns the name of the replaced blob, which the caller must delete. */
  put(row: FileRow, expiresAtMs: number, evictable?: Evictable): string | undefined;
  /**
   * Changes a file's key. Returns the name of the blob that it replaces, if any, or null if no file has the key `from`.
   */
  move(from: string, to: string, expiresAtMs: number): string | undefined | null;
  /** Removes the rows of these keys, and returns the names of their blobs, which the caller must delete. */
  remove(keys: readonly string[]): string[];
  removeExpired(nowMs: number): string[];
  list(prefix: string, after: string): StoredFile[];
  /** Lists the evictable files of this kind in the order of their expiry. The query scans the whole index. */
  evictable(kind: Evictable): FileRow[];
  hasBlob(blob: string): boolean;
  /** Returns the total size of each organisation's files. */
  bytesByOrg(): Map<string, number>;
  close(): void;
}

/** SQLite's `user_version`. Releases before 0.2.0 left it at 0. */
const VERSION = 1;

/** Opens or creates `files.sqlite` (0600). @throws {Error} when a newer gateway made it */
export function openFileIndex(folder: string): FileIndex {
  const path = join(folder, 'files.sqlite');
  closeSync(openSync(path, 'a', 0o600));
  const db = new Database(path, { timeout: 5_000 });
  try {
    db.pragma('journal_mode = WAL');
    setSqliteFlush(db, 'FULL');
    db.transaction(migrate).immediate(db);
  } catch (cause) {
    db.close();
    throw cause;
  }
  db.prepare(`INSERT INTO secrets VALUES ('urls', ?) ON CONFLICT DO NOTHING`).run(randomBytes(32));
  const secret = db.prepare<[], Buffer>(`SELECT value FROM secrets WHERE name = 'urls'`).pluck().get() as Buffer;

  const find = db.prepare<[string], FileRow>('SELECT key, blob, bytes, sha256, org FROM files WHERE key = ?');
  const put = db.prepare(
    'INSERT OR REPLACE INTO files (key, blob, bytes, sha256, org, expires_at, evictable) VALUES (?, ?, ?, ?, ?, ?, ?)',
  );
  const drop = db.prepare<[string], string>('DELETE FROM files WHERE key = ? RETURNING blob').pluck();
  const rename = db.prepare('UPDATE files SET key = ?, expires_at = ?, evictable = NULL WHERE key = ?');
  const expire = db.prepare<[number], string>('DELETE FROM files WHERE expires_at < ? RETURNING blob').pluck();
  // Select the keys with a prefix as the range from the prefix to the prefix plus U+10FFFF. This works because SQLite
  // compares UTF-8 bytes, and no character sorts after U+10FFFF.
  const list = db.prepare<[string, string, string], StoredFile>(
    `SELECT key, bytes, sha256 FROM files WHERE key >= ? AND key < ? || char(1114111) AND key > ? ORDER BY key LIMIT ${PAGE_FILES}`,
  );
  const evictable = db.prepare<[string], FileRow>(
    'SELECT key, blob, bytes, sha256, org FROM files WHERE evictable = ? ORDER BY expires_at',
  );
  const hasBlob = db.prepare<[string], number>('SELECT 1 FROM files WHERE blob = ?').pluck();
  const byOrg = db.prepare<[], [string, number]>('SELECT org, sum(bytes) FROM files GROUP BY org').raw();
  return {
    secret,
    find: (key) => find.get(key),
    put: db.transaction((row: FileRow, expiresAtMs: number, kind?: Evictable) => {
      const old = drop.get(row.key);
      put.run(row.key, row.blob, row.bytes, row.sha256, row.org, expiresAtMs, kind ?? null);
      return old;
    }).immediate,
    move: db.transaction((from: string, to: string, expiresAtMs: number) => {
      if (find.get(from) === undefined) return null;
      const old = from === to ? undefined : drop.get(to);
      rename.run(to, expiresAtMs, from);
      return old;
    }).immediate,
    remove: db.transaction((keys: readonly string[]) =>
      keys.map((key) => drop.get(key)).filter((blob) => blob !== undefined),
    ).immediate,
    removeExpired: (nowMs) => expire.all(nowMs),
    list: (prefix, after) => list.all(prefix, prefix, after),
    evictable: (kind) => evictable.all(kind),
    hasBlob: (blob) => hasBlob.get(blob) !== undefined,
    bytesByOrg: () => new Map(byOrg.all()),
    close: () => db.close(),
  };
}

function migrate(db: Database.Database): void {
  const version = Number(db.pragma('user_version', { simple: true }));
  const has = (column: string): boolean =>
    db.prepare("SELECT 1 FROM pragma_table_info('files') WHERE name = ?").get(column) !== undefined;
  if (version === VERSION && has('evictable')) return;
  if (version > VERSION) {
    throw new Error(`${db.name} was made by a newer gateway (file index of version ${version}); update this one`);
  }
  db.exec(`
    CREATE TABLE IF NOT EXISTS files (key TEXT PRIMARY KEY, blob TEXT NOT NULL UNIQUE, bytes INTEGER NOT NULL,
      sha256 TEXT NOT NULL, expires_at REAL NOT NULL) STRICT, WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS files_by_expiry ON files (expires_at);
    CREATE TABLE IF NOT EXISTS secrets (name TEXT PRIMARY KEY, value BLOB NOT NULL) STRICT;`);
  // Add the `org` column only if it is missing, because some databases of schema version 0 already have it.
  if (!has('org')) {
    db.exec(`ALTER TABLE files ADD COLUMN org TEXT NOT NULL DEFAULT '${ONLY_ORG}'`);
  }
  if (!has('evictable')) db.exec('ALTER TABLE files ADD COLUMN evictable TEXT');
  db.exec('CREATE INDEX IF NOT EXISTS files_by_org ON files (org, bytes)');
  db.pragma(`user_version = ${VERSION}`);
}
