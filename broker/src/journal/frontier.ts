/**
 * Finds the unfinished jobs at a start without a walk over the history. The frontier divides the jobs by number. After
 * it there are few jobs, and a start reads them all. Before it, a list names the unfinished ones. The frontier follows
 * the newest job in steps, within the journal's transactions. Most jobs have ended before it reaches them and never
 * enter the list.
 */
import { JOB_COLUMNS, type JobRow, unfinishedRow } from './rows.js';
import { DamagedJournalError } from './schema.js';
import type { Sql } from './statements.js';

/** The boundary between old and recent jobs (the frontier) moves when this many jobs lie after it. */
const MOVE_THRESHOLD_JOBS = 1024;
/** A move leaves this many jobs after the frontier. */
const JOBS_AFTER_MOVE = 512;

const UNFINISHED = 'NOT EXISTS (SELECT 1 FROM outcomes WHERE outcomes.seq = jobs.seq)';

export class Frontier {
  /** The committed frontier, as the number of the first job after it. */
  #stored = 0;
  /** The frontier that the current transaction will commit. */
  #pending = 0;
  #newest = 0;

  /** @throws DamagedJournalError */
  constructor(private readonly sql: Sql) {
    this.reload();
  }

  /** Reads the frontier from the file. @throws DamagedJournalError */
  reload(): void {
    this.#stored = Number(this.sql(`SELECT value FROM meta WHERE key = 'frontier'`).pluck().get());
    if (!Number.isSafeInteger(this.#stored))
      throw new DamagedJournalError('the journal does not say where its unfinished jobs are');
    this.#pending = this.#stored;
  }

  /** The first number after the frontier. A new job must not have a lower number, because a start would not find it. */
  get first(): number {
    return this.#stored;
  }

  added(seq: number): void {
    this.#newest = seq;
  }

  settled(seq: number): void {
    if (seq < this.#stored) this.sql('DELETE FROM open_jobs WHERE seq = ?').run(seq);
  }

  /** Moves the frontier if necessary. Call this last in a transaction. */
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
