/**
 * Implements `Database` for SQLite. Several gateways on one computer may share the file, and write in turns. A commit
 * is flushed before `run` resolves, unless all its statements are marked `unflushed`. better-sqlite3 is synchronous, so
 * the promises here resolve before any timer or socket event runs.
 */
import { chmodSync } from 'node:fs';
import { setSqliteFlush } from '@reelhost/daemon/platform/flush';
import Sqlite from 'better-sqlite3';
import { type Database, DatabaseAway, DatabaseLocked, type Dialect, type Row, type Statement } from './database.js';

const DIALECT: Dialect = {
  rows: (parameter) => `(SELECT value FROM json_each(${parameter}))`,
  oneOf: (parameter, member) => `IN (SELECT value->>'${member}' FROM json_each(${parameter}))`,
  skipLocked: '',
  lock: '',
  serial: 'INTEGER PRIMARY KEY AUTOINCREMENT',
  bytes: 'BLOB',
  busyTable: '',
};

/** The database's name in the state directory. */
export const SQLITE_FILE = 'gateway.sqlite';

/** Errors after which another try may succeed: locked for too long, disk full, input or output failed. */
const PASSING = /^SQLITE_(?:BUSY|LOCKED|FULL|IOERR|CANTOPEN)/;

/** Wraps a transient error in {@link DatabaseAway}. */
function classify(cause: unknown): unknown {
  if (!(cause instanceof Sqlite.SqliteError && PASSING.test(cause.code))) return cause;
  const Away = cause.code.startsWith('SQLITE_BUSY') ? DatabaseLocked : DatabaseAway;
  return new Away(`SQLite: ${cause.message} (${cause.code})`, { cause });
}

/** How long `checkWritable` waits for the lock, which is enough to get a turn between other gateways' writes. */
const CHECK_WAIT_MS = 50;

/**
 * Opens a file of mode 0600, or a database in memory. A write blocks the process for up to `lockWaitMs` while another
 * process has the lock.
 * @throws if the file cannot be opened or is not a database
 */
export function openSqlite(file: string | undefined, lockWaitMs: number = 5_000): Database {
  const sqlite = new Sqlite(file ?? ':memory:', { timeout: lockWaitMs });
  if (file !== undefined) chmodSync(file, 0o600);
  sqlite.pragma('journal_mode = WAL');
  setSqliteFlush(sqlite, 'FULL');
  const prepared = new Map<string, Sqlite.Statement<unknown[], Row>>();
  const prepare = (text: string): Sqlite.Statement<unknown[], Row> => {
    const known = prepared.get(text) ?? sqlite.prepare<unknown[], Row>(text);
    prepared.set(text, known);
    return known;
  };
  const runOne = ([text, values = {}]: Statement): Row[] => {
    const statement = prepare(text);
    if (statement.reader) return statement.all(values);
    statement.run(values);
    return [];
  };
  const runAll = sqlite.transaction((statements: readonly Statement[]) => statements.map(runOne));
  return {
    dialect: DIALECT,
    run: async (...statements) => {
      if (!sqlite.open) throw new DatabaseAway('the database is closed');
      const isUnflushed = statements.every(([, , durability]) => durability === 'unflushed');
      try {
        if (isUnflushed) sqlite.pragma('synchronous = NORMAL');
        const [first] = statements;
        if (first !== undefined && statements.length === 1) return [runOne(first)];
        const isReadOnly = statements.every(([text]) => prepare(text).readonly);
        return isReadOnly ? runAll.deferred(statements) : runAll.immediate(statements);
      } catch (cause) {
        throw classify(cause);
      } finally {
        if (isUnflushed) sqlite.pragma('synchronous = FULL');
      }
    },
    checkWritable: async () => {
      sqlite.pragma(`busy_timeout = ${Math.min(lockWaitMs, CHECK_WAIT_MS)}`);
      try {
        runAll.immediate([]);
      } catch (cause) {
        throw classify(cause);
      } finally {
        sqlite.pragma(`busy_timeout = ${lockWaitMs}`);
      }
    },
    now: async () => undefined,
    close: async () => void sqlite.close(),
  };
}
