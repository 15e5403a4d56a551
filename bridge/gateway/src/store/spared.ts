/**
 * Puts a database behind a circuit breaker. During an outage, requests fail at once instead of waiting for timeouts.
 */
import { type Database, DatabaseAway, type Dialect, type Row, type Statement } from './database.js';

export class SparedDatabase implements Database {
  isAway = false;
  /** Whether the outage affects only writes, so that reads are still passed on. */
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

  /** Checks that the database is available again, bypassing the circuit breaker. @throws {DatabaseAway} */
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
