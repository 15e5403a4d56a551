/**
 * Keeps the journal small, in slices too short to delay anybody. It removes jobs that are too old, too many or too
 * large, oldest first. It returns free pages to the file system and moves the WAL into the file.
 *
 * It never removes unfinished jobs. Jobs of an open session also stay, because the broker must still answer for their
 * ids. If the journal is too large, finished jobs of open sessions lose their large arguments. A repeated id still gets
 * the result. A dependency stays until the jobs that name it have succeeded or are gone, and a step
 * as long as its outermost job.
 */

import type { Database } from 'better-sqlite3';
import { Census, type Counted } from './census.js';
import { deleteJob } from './job-writer.js';
import { type Sql, statementsOf } from './statements.js';

export interface Retention {
  readonly maxAgeMs: number;
  readonly maxJobs: number;
  readonly maxBytes: number;
}

const SLICE_MS = 8;
const BATCH = 64;
/** A smaller batch, because arguments can have megabytes each. */
const ARGS_BATCH = 4;
/** With more free pages than this, the file shrinks. */
const FREE_PAGES = 256;
const VACUUM_PAGES = 128;

export class Maintenance {
  readonly #sql: Sql;

  constructor(
    private readonly database: Database,
    private readonly retention: Retention,
    private readonly census = new Census(database),
    private readonly onForgotten: (jobId: string) => void = () => undefined,
  ) {
    this.#sql = statementsOf(database);
  }

  /** Runs one slice. Returns true if more work is left. `now` is UTC ms, `elapsed` a monotonic clock in ms. */
  slice(now: number, elapsed: () => number): boolean {
    const until = elapsed() + SLICE_MS;
    let excess = this.#excess();
    while (elapsed() < until) {
      const oldest = now - this.retention.maxAgeMs;
      const dropped =
        excess > 0 ? this.#dropBatch(Number.MAX_SAFE_INTEGER, Math.min(excess, BATCH)) : this.#dropBatch(oldest, BATCH);
      if (dropped === 0) return (this.#isTooLarge && this.#dropSessionArgs()) || this.#giveBack();
      excess -= dropped;
    }
    return true;
  }

  /** Number of jobs that must go regardless of their age. */
  #excess(): number {
    const finished = this.census.total();
    const tooMany = finished - this.retention.maxJobs;
    const bytes = this.#usedBytes;
    const tooLarge = this.#isTooLarge ? Math.ceil((finished * (bytes - this.retention.maxBytes)) / bytes) : 0;
    return Math.max(tooMany, tooLarge);
  }

  get #usedBytes(): number {
    return (this.#pragma('page_count') - this.#pragma('freelist_count')) * this.#pragma('page_size');
  }

  get #isTooLarge(): boolean {
    return this.#usedBytes > this.retention.maxBytes;
  }

  /** Removes the oldest finished jobs. A closed session follows when all of its jobs are gone. */
  #dropBatch(before: number, limit: number): number {
    const removed: Counted[] = [];
    const dropped = this.database
      .transaction((): number => {
        const jobs = this.#finished(before, limit);
        for (const { seq, id } of jobs) {
          removed.push(deleteJob(this.#sql, seq) as Counted);
          this.#sql('DELETE FROM steps WHERE root = ?').run(id);
          this.onForgotten(id);
        }
        if (jobs.length > 0 || before === Number.MAX_SAFE_INTEGER) return jobs.length;
        const old = 'SELECT id FROM sessions WHERE closed_at < ? ORDER BY closed_at LIMIT ?';
        return this.#sql(`DELETE FROM sessions WHERE id IN (${old})`).run(before, limit).changes;
      })
      .immediate();
    this.census.removed(removed);
    return dropped;
  }

  /** The jobs that ended before a time, without dependencies, steps and those of open sessions. */
  #finished(before: number, limit: number): { seq: number; id: string }[] {
    const text = `SELECT outcomes.seq, jobs.id FROM outcomes CROSS JOIN jobs USING (seq) WHERE completed_at < ?
      AND NOT EXISTS (SELECT 1 FROM dependencies WHERE parent = jobs.id)
      AND NOT EXISTS (SELECT 1 FROM steps WHERE job = jobs.id)
      AND (session_id IS NULL OR session_id NOT IN (SELECT id FROM sessions WHERE closed_at IS NULL)) ORDER BY completed_at LIMIT ?`;
    return this.#sql(text).all(before, limit) as { seq: number; id: string }[];
  }

  /** Removes some arguments of finished jobs in open sessions. Returns false if there are none. */
  #dropSessionArgs(): boolean {
    const text = `DELETE FROM payloads WHERE key IN
      (SELECT seq * 2 FROM sessions CROSS JOIN jobs ON session_id = sessions.id JOIN outcomes USING (seq) JOIN payloads ON key = seq * 2
       WHERE closed_at IS NULL ORDER BY seq LIMIT ${ARGS_BATCH})`;
    return this.#sql(text).run().changes > 0;
  }

  /** Returns some free pages to the file system. Returns true if more are left. */
  #giveBack(): boolean {
    if (this.#pragma('freelist_count') <= FREE_PAGES) return false;
    this.database.pragma(`incremental_vacuum(${VACUUM_PAGES})`);
    return this.#pragma('freelist_count') > FREE_PAGES;
  }

  /** Moves the WAL into the file as far as possible. Never waits for a reader in another process. */
  truncateWal(): void {
    const patience = this.#pragma('busy_timeout');
    this.database.pragma('busy_timeout = 0');
    try {
      this.database.pragma('wal_checkpoint(TRUNCATE)');
    } finally {
      this.database.pragma(`busy_timeout = ${patience}`);
    }
  }

  #pragma(name: string): number {
    return this.database.pragma(name, { simple: true }) as number;
  }
}
