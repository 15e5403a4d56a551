/**
 * Lets a starting broker find the unfinished jobs without reading all jobs. The frontier is a sequence number that
 * divides old jobs from recent ones. Recent jobs are few, and the broker reads them all. The table `open_jobs` lists
 * the old jobs that are unfinished. The frontier advances by hundreds of jobs at a time, within the journal's
 * transactions. Most jobs have ended before it passes them, and never enter `open_jobs`.
 */
import { JOB_COLUMNS, type JobRow, unfinishedRow } from './rows.js';
import { DamagedJournalError } from './schema.js';
import type { Sql } from './statements.js';

/** The boundary between old and recent jobs (the frontier) moves when this many jobs lie after it. */
const MOVE_THRESHOLD_JOBS = 1024;
/** How many jobs still count as recent after the boundary between old and recent jobs has moved. */
const JOBS_AFTER_MOVE = 512;

const UNFINISHED = 'NOT EXISTS (SELECT 1 FROM outcomes WHERE outcomes.seq = jobs.seq)';

export class Frontier {
  /** The committed boundary between old and recent jobs, as the `seq` of the first recent job. */
  #stored = 0;
  /** The value that `#stored` will have once the current transaction has committed. */
  #pending = 0;
  #newest = 0;

  /** @throws DamagedJournalError */
  constructor(private readonly sql: Sql) {
    this.reload();
  }

  /** Reads the boundary between old and recent jobs from the journal. @throws DamagedJournalError */
  reload(): void {
    this.#stored = Number(this.sql(`SELECT value FROM meta WHERE key = 'frontier'`).pluck().get());
    if (!Number.isSafeInteger(this.#stored))
      throw new DamagedJournalError('the journal does not say where its unfinished jobs are');
    this.#pending = this.#stored;
  }

  /** The `seq` from which a starting broker reads all jobs. A new job with a lower `seq` would not be found. */
  get first(): number {
    return this.#stored;
  }

  added(seq: number): void {
    this.#newest = seq;
  }

  settled(seq: number): void {
    if (seq < this.#stored) this.sql('DELETE FROM open_jobs WHERE seq = ?').run(seq);
  }

  /** Advances the boundary between old and recent jobs if too many are recent. Call this last in a transaction. */
  advance(): void {
    this.#pending = this.#stored;
    if (this.#newest - this.#stored < MOVE_THRESHOLD_JOBS) return;
    this.#pending = this.#newest - JOBS_AFTER_MOVE;
    this.sql(`INSERT INTO open_jobs SELECT seq FROM jobs WHERE seq >= ? AND seq < ? AND ${UNFINISHED}`).run(
      this.#stored,
      this.#pending,
    );
    this.sql(`UPDATE meta SET value = ? WHERE key = 'frontier'`).run(String(this.#pending));
  }

  committed(): void {
    this.#stored = this.#pending;
  }

  /** All unfinished jobs, oldest first. */
  unfinished(): JobRow[] {
    const read = (which: string, ...values: number[]): JobRow[] => {
      const text = `SELECT ${JOB_COLUMNS.join()} FROM jobs WHERE ${which} AND ${UNFINISHED} ORDER BY seq`;
      return (this.sql(text).raw().all(values) as unknown[][]).map(unfinishedRow);
    };
    return [...read('jobs.seq IN (SELECT seq FROM open_jobs)'), ...read('jobs.seq >= ?', this.#stored)];
  }
}
