/**
 * What the store needs of a database: run some statements as one transaction in one trip. So a frozen replica holds no
 * lock in PostgreSQL. SQLite runs inside the process, which can be frozen within a write: see {@link DatabaseLocked}.
 * Both run the same statements; {@link Dialect} has the few words that differ.
 */

/** A value of a parameter. Lists travel as JSON text. */
export type Value = string | number | null | Uint8Array;

/** What PostgreSQL cannot keep in a text: NUL, and half a pair of surrogates. */
export const UNSTORABLE = /[\0\p{Cs}]/u;

/**
 * The text of a statement and the values of its `:names`. A power cut may undo a transaction whose statements are all
 * `unflushed`; that is for writes that are repeated anyway, such as lease renewals.
 */
export type Statement = readonly [text: string, values?: Readonly<Record<string, Value>>, durability?: 'unflushed'];

/** A row, by column. */
export type Row = Readonly<Record<string, unknown>>;

/** The words in which the databases differ. */
export interface Dialect {
  /** Makes the elements of a JSON array rows with one column, `value`. */
  readonly rows: (parameter: string) => string;
  /**
   * Follows a column: its value is that member of an object in the JSON array. PostgreSQL expects few values then and
   * takes the index. With `IN (SELECT …)` it would read the whole table, until that is very large.
   */
  readonly oneOf: (parameter: string, member: string) => string;
  /** Ends a SELECT of jobs `j`: locks its rows, and leaves out those that another claim has locked. */
  readonly skipLocked: string;
  /** Ends a SELECT: other transactions that lock the same rows wait. */
  readonly lock: string;
  /** The type of a number that the database gives to each new row. */
  readonly serial: string;
  readonly bytes: string;
  /** Settings of the table of jobs, which changes all the time. */
  readonly busyTable: string;
}

/** The database cannot be used now: no connection, no answer in time, no room on the disk. Trying again is right. */
export class DatabaseAway extends Error {
  override readonly name = 'DatabaseAway';
}

/** Another process holds SQLite's write lock. No gateway can write, but all can read. */
export class DatabaseLocked extends DatabaseAway {}

/** One database. */
export interface Database {
  readonly dialect: Dialect;
  /**
   * Runs all statements or none. Returns the rows of each.
   * @throws {DatabaseAway}
   */
  run(...statements: Statement[]): Promise<Row[][]>;
  /** For a database that may answer reads while it cannot commit. Called only during an outage. @throws {DatabaseAway} */
  checkWritable?(): Promise<void>;
  /** The clock of the database, if it is not that of this computer. */
  now(): Promise<number | undefined>;
  close(): Promise<void>;
}
