/**
 * Defines what the store needs from a database: to run several statements as one transaction in one round trip. No
 * transaction stays open between round trips, so a stalled replica holds no lock in PostgreSQL. SQLite runs inside the
 * process, so a stall during a write does keep its lock; see {@link DatabaseLocked}. Both databases run the same
 * statements, apart from the SQL in {@link Dialect}.
 */

/** A value of a parameter. Lists travel as JSON text. */
export type Value = string | number | null | Uint8Array;

/** Matches the characters that PostgreSQL cannot store as text: NUL and lone surrogates. */
export const UNSTORABLE = /[\0\p{Cs}]/u;

/**
 * The text of a statement and the values of its `:names`. A power cut may undo a transaction whose statements are all
 * `unflushed`; that is for writes that are repeated anyway, such as lease renewals.
 */
export type Statement = readonly [text: string, values?: Readonly<Record<string, Value>>, durability?: 'unflushed'];

/** A row, by column. */
export type Row = Readonly<Record<string, unknown>>;

/** The SQL fragments that differ between SQLite and PostgreSQL. */
export interface Dialect {
  /** Expands a JSON array into rows with one column, `value`. */
  readonly rows: (parameter: string) => string;
  /**
   * Builds the condition, to be put after a column, that the column equals `member` of an object in the JSON array.
   * With this form PostgreSQL expects few values and uses the index. With `IN (SELECT …)` it would scan the table
   * unless the table is very large.
   */
  readonly oneOf: (parameter: string, member: string) => string;
  /** A suffix for a SELECT of jobs `j`, which locks the rows and skips those that another claim has locked. */
  readonly skipLocked: string;
  /** A suffix for a SELECT, which locks the rows so that other transactions wait for them. */
  readonly lock: string;
  /** The column type of an auto-incrementing primary key. */
  readonly serial: string;
  readonly bytes: string;
  /** Storage settings for the jobs table, which is updated constantly. */
  readonly busyTable: string;
}

/** The database is unavailable, for example through a lost connection, a timeout or a full disk. Callers may retry. */
export class DatabaseAway extends Error {
  override readonly name = 'DatabaseAway';
}

/** Another process holds SQLite's write lock. No gateway can write, but all can read. */
export class DatabaseLocked extends DatabaseAway {}

/** A SQLite or PostgreSQL database. */
export interface Database {
  readonly dialect: Dialect;
  /**
   * Runs all statements or none. Returns the rows of each.
   * @throws {DatabaseAway}
   */
  run(...statements: Statement[]): Promise<Row[][]>;
  /**
   * Checks that writes work, because a database may answer reads while it cannot commit. Called only during an outage.
   * @throws {DatabaseAway}
   */
  checkWritable?(): Promise<void>;
  /** Returns the database server's time, or undefined if the database uses this computer's clock. */
  now(): Promise<number | undefined>;
  close(): Promise<void>;
}
