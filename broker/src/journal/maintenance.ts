/**
 * Keeps the journal small, working only a few ms at a time so that requests are not delayed. It removes the jobs beyond
 * the limits of age, number and size, oldest first. It returns free pages to the file system and checkpoints the WAL.
 *
 * It never removes unfinished jobs. Jobs of an open session also stay, so that a request which repeats such a job's id
 * still gets the result. If the journal is too large, an open session's finished jobs lose only their large arguments.
 * A job stays until the jobs that depend on it have succeeded or are gone. A step stays as long as its outermost job.
 */

import type { Database } from 'better-sqlite3';
import { type Counted, JobCounts } from './job-counts.js';
import { deleteJob } from './job-writer.js';
import { type EndKey, endedBefore, IS_OUTSIDE_OPEN_SESSIONS, SizeLimit } from './size-limit.js';
import { type Sql, statementsOf } from './statements.js';

export interface Retention {
  readonly maxAgeMs: number;
  readonly maxJobs: number;
  readonly maxBytes: number;
}

/** The state and callbacks of the running broker that maintenance uses. */
export interface MaintenanceHost {
  /** The jobs that must stay, because their outcome still has to be sent to some connection. */
  readonly owedOutcomes: ReadonlyMap<string, unknown>;
  /** Called when a count or size limit has removed jobs before their maximum age. */
  onEvicted(limit: 'retain_jobs' | 'retain_mib', jobs: number): void;
  /** Called after free pages were released. The file shrinks only at the next checkpoint. */
  onVacuumed(): void;
}

type FinishedJob = { readonly seq: number; readonly id: string; readonly task: string };

const SLICE_MS = 8;
const BATCH = 64;
/** How many jobs' arguments one statement deletes. The number is small, because each job can have megabytes of them. */
const ARGS_BATCH = 4;
/** Free pages are returned to the file system only while the journal has more than this many. */
const FREE_PAGES = 256;
const VACUUM_PAGES = 128;

export class Maintenance {
  readonly #sql: Sql;
  readonly #sizeLimit: SizeLimit;
  /**
   * The cutoff for the size limit: finished jobs that sort before this key are being removed. Null while no such
   * removal is in progress.
   */
  #oversized: EndKey | null = null;

  constructor(
    private readonly database: Database,
    private readonly retention: Retention,
    private readonly jobCounts = new JobCounts(database),
    private readonly onForgotten: (jobId: string, task: string) => void = () => undefined,
    private readonly host?: MaintenanceHost,
  ) {
    this.#sql = statementsOf(database);
    this.#sizeLimit = new SizeLimit(this.#sql, retention.maxBytes);
  }

  /**
   * Runs retention for up to about `SLICE_MS`. Returns true if more work is left. `now` is UTC ms, and `elapsed` is a
   * monotonic clock in ms.
   */
  slice(now: number, elapsed: () => number): boolean {
    const until = elapsed() + SLICE_MS;
    while (elapsed() < until) {
      if (this.#dropOld(now - this.retention.maxAgeMs) || this.#dropSurplus() || this.#dropOversized(elapsed()))
        continue;
      return (this.#isTooLarge && this.#dropSessionArgs()) || this.#releaseFreePages();
    }
    return true;
  }

  /** Removes a batch of jobs that ended before a time. If none is left, removes sessions that closed before then. */
  #dropOld(before: number): boolean {
    if (this.#dropBatch(endedBefore(before)) > 0) return true;
    const old = 'SELECT id FROM sessions WHERE closed_at < ? ORDER BY closed_at LIMIT ?';
    return this.#sql(`DELETE FROM sessions WHERE id IN (${old})`).run(before, BATCH).changes > 0;
  }

  /**
   * Removes a batch of the oldest finished jobs if there are more than `maxJobs`. The latest `maxJobs` jobs always
   * stay, even if some older ones cannot be removed.
   */
  #dropSurplus(): boolean {
    const surplus = this.jobCounts.total() - this.retention.maxJobs;
    const dropped = surplus > 0 ? this.#dropBatch(endedBefore(Number.MAX_SAFE_INTEGER), surplus) : 0;
    if (dropped > 0) this.host?.onEvicted('retain_jobs', dropped);
    return dropped > 0;
  }

  #dropOversized(elapsedMs: number): boolean {
    const before = this.#oversized ?? this.#sizeLimit.advance(this.#usedBytes, elapsedMs);
    if (before === null || before === 'counting') return before === 'counting';
    const dropped = this.#dropBatch(before);
    this.#oversized = dropped > 0 ? before : null;
    if (dropped > 0) this.host?.onEvicted('retain_mib', dropped);
    return dropped > 0;
  }

  get #usedBytes(): number {
    return (this.#pragma('page_count') - this.#pragma('freelist_count')) * this.#pragma('page_size');
  }

  get #isTooLarge(): boolean {
    return this.#usedBytes > this.retention.maxBytes;
  }

  /**
   * Removes a batch of the finished jobs that sort before the key `before`, and returns how many it removed. `oldest`
   * is a count: only that many of the earliest finished jobs are considered.
   */
  #dropBatch(before: EndKey, oldest = Number.MAX_SAFE_INTEGER): number {
    const jobs = this.#finished(before, oldest);
    if (jobs.length === 0) return 0;
    const removed: Counted[] = [];
    this.database
      .transaction((): void => {
        for (const { seq, id, task } of jobs) {
          removed.push(deleteJob(this.#sql, seq) as Counted);
          this.#sql('DELETE FROM steps WHERE root = ?').run(id);
          this.onForgotten(id, task);
        }
      })
      .immediate();
    this.jobCounts.removed(removed);
    return jobs.length;
  }

  /**
   * Selects a batch of removable finished jobs that sort before `before`. It skips dependencies of other jobs, steps of
   * a stored job, jobs of open sessions, and jobs whose outcome has yet to be sent.
   */
  #finished(before: EndKey, oldest: number): FinishedJob[] {
    const text = `SELECT seq, jobs.id, jobs.task
      FROM (SELECT seq FROM outcomes WHERE (completed_at, state, seq) < (?, ?, ?) ORDER BY completed_at LIMIT ?)
      CROSS JOIN jobs USING (seq)
      WHERE NOT EXISTS (SELECT 1 FROM dependencies WHERE parent = jobs.id)
      AND NOT EXISTS (SELECT 1 FROM steps WHERE job = jobs.id)
      AND ${IS_OUTSIDE_OPEN_SESSIONS}`;
    const pending = this.host?.owedOutcomes;
    const jobs: FinishedJob[] = [];
    for (const job of this.#sql(text).iterate(...before, oldest) as Iterable<FinishedJob>)
      if (pending?.has(job.id) !== true && jobs.push(job) === BATCH) break;
    return jobs;
  }

  /** Removes some arguments of finished jobs in open sessions. Returns false if there are none. */
  #dropSessionArgs(): boolean {
    const text = `DELETE FROM payloads WHERE key IN
      (SELECT seq * 2 FROM sessions CROSS JOIN jobs ON session_id = sessions.id JOIN outcomes USING (seq) JOIN payloads ON key = seq * 2
       WHERE closed_at IS NULL ORDER BY seq LIMIT ${ARGS_BATCH})`;
    return this.#sql(text).run().changes > 0;
  }

  /** Returns some free pages to the file system. Returns true if more are left. */
  #releaseFreePages(): boolean {
    if (this.#pragma('freelist_count') <= FREE_PAGES) return false;
    this.database.pragma(`incremental_vacuum(${VACUUM_PAGES})`);
    if (this.#pragma('freelist_count') > FREE_PAGES) return true;
    this.host?.onVacuumed();
    return false;
  }

  /** Checkpoints and truncates the WAL as far as possible. Never waits for a reader in another process. */
  truncateWal(): void {
    const busyTimeout = this.#pragma('busy_timeout');
    this.database.pragma('busy_timeout = 0');
    try {
      this.database.pragma('wal_checkpoint(TRUNCATE)');
    } finally {
      this.database.pragma(`busy_timeout = ${busyTimeout}`);
    }
  }

  #pragma(name: string): number {
    return this.database.pragma(name, { simple: true }) as number;
  }
}
