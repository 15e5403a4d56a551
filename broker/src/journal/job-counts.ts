/**
 * Keeps the number of finished jobs by state in memory. Only the first query counts the journal's rows, because a
 * recount for every status request and retention run would read the whole history.
 *
 * The numbers are then adjusted after each commit that ends jobs, turns them into tombstones, or deletes them for
 * retention or a retry.
 */
import { JOB_STATES } from '@reelhost/protocol';
import type { Database } from 'better-sqlite3';
import type { Job } from '../core/index.js';
import { STATE_NUMBER } from './rows.js';
import { TOMBSTONE } from './schema.js';

/** The fields by which a finished job is counted. */
export interface Counted {
  readonly state: number;
  readonly isStep: boolean;
}

/**
 * An SQL test for whether a row of `jobs` is a step. It reads the job's own column `terms` and not the table `steps`,
 * because a step's row in that table is removed before its job is.
 */
export const IS_STEP = `iif(json_valid(terms), json_type(terms, '$.step') IS 'object', 0)`;

const COMPLETED = STATE_NUMBER['completed'] as number;

export class JobCounts {
  /** The number of finished jobs by state, or null until the first query. */
  #numbers: Map<number, number> | null = null;
  /** The number of finished steps by state, or null until they are first counted. */
  #steps: Map<number, number> | null = null;

  constructor(private readonly database: Database) {}

  /** Finished jobs by state name. `expired` counts the tombstones. */
  byState(): Record<string, number> {
    return named(this.#counted());
  }

  /** The steps among the jobs of {@link byState}. */
  stepsByState(): Record<string, number> {
    // The first count reads every job, so skip it if the journal has no steps.
    if (this.#steps === null && this.database.prepare('SELECT min(root) FROM steps').pluck().get() === null) return {};
    this.#steps ??= this.#countSteps();
    return named(this.#steps);
  }

  total(): number {
    let total = 0;
    for (const count of this.#counted().values()) total += count;
    return total;
  }

  /**
   * Adds the finished jobs among `jobs` to the counts, after a commit has written them. No job is counted twice,
   * because a job is written only once after it has ended.
   */
  written(jobs: Iterable<Job>): void {
    for (const { completedAt, state, step } of jobs)
      if (completedAt !== null) this.#add(STATE_NUMBER[state] as number, step !== null, 1);
  }

  /** Moves finished jobs to the count of tombstones. Each entry has the job's previous state. */
  tombstoned(jobs: readonly Counted[]): void {
    this.removed(jobs);
    for (const { isStep } of jobs) this.#add(TOMBSTONE, isStep, 1);
  }

  /** Subtracts finished jobs that were deleted, by retention or for a retry. */
  removed(jobs: readonly Counted[]): void {
    for (const { state, isStep } of jobs) this.#add(state, isStep, -1);
  }

  #add(state: number, isStep: boolean, change: number): void {
    this.#numbers?.set(state, (this.#numbers.get(state) ?? 0) + change);
    if (isStep) this.#steps?.set(state, (this.#steps.get(state) ?? 0) + change);
  }

  #countSteps(): Map<number, number> {
    const text = `SELECT outcomes.state, count(*) FROM jobs CROSS JOIN outcomes USING (seq) WHERE ${IS_STEP} GROUP BY 1`;
    return new Map(this.database.prepare(text).raw().all() as [number, number][]);
  }

  /**
   * Returns the number of finished jobs by state. The first call counts the rarer states through a covering index. It
   * subtracts them from the total, which is cheap to count, to get the completed jobs.
   */
  #counted(): Map<number, number> {
    if (this.#numbers !== null) return this.#numbers;
    const all = this.database.prepare('SELECT count(*) FROM outcomes').pluck().get() as number;
    const others = this.database
      .prepare('SELECT state, count(*) FROM outcomes WHERE state <> ? GROUP BY state')
      .raw()
      .all(COMPLETED) as [number, number][];
    const numbers = new Map(others);
    numbers.set(COMPLETED, all - others.reduce((sum, [, count]) => sum + count, 0));
    this.#numbers = numbers;
    return numbers;
  }
}

function named(numbers: ReadonlyMap<number, number>): Record<string, number> {
  const entries = [...numbers].map(([state, count]) => [JOB_STATES[state] ?? 'expired', count] as const);
  return Object.fromEntries(entries.filter(([, count]) => count > 0));
}
