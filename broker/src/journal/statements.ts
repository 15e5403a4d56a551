/** Caches prepared SQL statements, and inserts small rows several at a time. */
import type { Database, Statement } from 'better-sqlite3';

export type Sql = (text: string) => Statement;

export function statementsOf(database: Database): Sql {
  const compiled = new Map<string, Statement>();
  return (text) => {
    const known = compiled.get(text);
    if (known !== undefined) return known;
    const statement = database.prepare(text);
    compiled.set(text, statement);
    return statement;
  };
}

/** Rows per statement. */
const ROWS = 8;

type Value = string | number | null;

/**
 * Inserts rows of one kind within a transaction. Each statement inserts several, because the call into SQLite is a
 * large part of a small row's cost. Rows can be read only after {@link RowBatch.finish}.
 */
export class RowBatch {
  readonly #columns: number;
  readonly #several: Statement;
  readonly #one: Statement;
  #values: Value[] = [];

  /** `into` is the start of the statement, such as `INSERT INTO jobs`. */
  constructor(sql: Sql, into: string, columns: readonly string[]) {
    const insert = `${into} (${columns.join()}) VALUES`;
    const row = `(${columns.map(() => '?').join()})`;
    this.#columns = columns.length;
    this.#one = sql(`${insert} ${row}`);
    this.#several = sql(`${insert} ${Array.from({ length: ROWS }, () => row).join()}`);
  }

  /** Adds the values of a row, all at once or in parts. @throws SqliteError */
  add(values: readonly Value[]): void {
    for (const value of values) this.#values.push(value);
    if (this.#values.length < ROWS * this.#columns) return;
    this.#several.run(this.#values);
    this.#values.length = 0;
  }

  finish(): void {
    const values = this.#values;
    if (values.length === 0) return;
    for (let at = 0; at < values.length; at += this.#columns) this.#one.run(values.slice(at, at + this.#columns));
    values.length = 0;
  }

  drop(): void {
    this.#values.length = 0;
  }
}
