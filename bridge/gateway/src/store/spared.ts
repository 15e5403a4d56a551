/** A database that nobody asks while it is away. All requests fail at once then, and do not wait for its time limits. */
import { type Database, DatabaseAway, type Dialect, type Row, type Statement } from './database.js';

export class SparedDatabase implements Database {
  isAway = false;
  /** It is away only for writers. */
  isLocked = false;

  constructor(private readonly database: Database) {}

  get dialect(): Dialect {
    return this.database.dialect;
  }

  async run(...statements: Statement[]): Promise<Row[][]> {
    const isRefused = this.isAway && !(this.isLocked && statements.every(([text]) => text.startsWith('SELECT')));
    if (isRefused) throw new DatabaseAway('the database is still away');
    return await this.database.run(...statements);
  }

  /** Finds out whether it is back. @throws {DatabaseAway} */
  async probe(): Promise<void> {
    await this.database.run(['SELECT 1 AS one']);
    await this.database.checkWritable?.();
  }

  now(): Promise<number | undefined> {
    return this.database.now();
  }

  close(): Promise<void> {
    return this.database.close();
  }
}
