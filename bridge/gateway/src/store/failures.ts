/**
 * Stores failures, and decides which of them are strikes, which count towards their runner's quarantine. For each job,
 * only the latest failure of each op and error code is kept.
 */
import type { Fault } from '@reelhost/reelbolt-protocol/faults';
import { CRASH, type Strike } from '../core/quarantine.js';
import { isTaskOp, TASK_OP_PREFIX } from '../core/task-ops.js';
import type { Database, Statement } from './database.js';
import { fromRow, GUARD, type Hold } from './rows.js';

/** A failure whose texts are already redacted and truncated. `op` is empty if the whole job failed. */
export interface NewFailure {
  readonly op: string;
  readonly code: string;
  readonly fault: Fault;
  readonly message: string;
  readonly log: string | null;
}

export interface StoredFailure extends NewFailure {
  readonly jobId: string;
  readonly runnerKey: string | null;
  readonly failedAt: number;
}

export interface StrikeRow extends Strike {
  readonly jobId: string;
  readonly executionId: string;
  readonly runnerKey: string;
  readonly op: string;
  readonly strike: number;
}

/**
 * The values of the column `strike`, which says whether a failure counts towards the runner's quarantine. An `excused`
 * failure may be the input's fault, so it cannot start a first quarantine until the same work (the same execution id
 * and step id) has succeeded on another runner. A task's non-zero exit code or crash is excused. So is a failure with
 * the fault `suspect`, if the same work has failed with the same code on another runner.
 */
export const STRIKE = { none: 0, counts: 1, excused: 2 } as const;

/**
 * The maximum number of strikes that a runner keeps; older ones are cleared. Each task has its own count, and all
 * failures outside tasks share another.
 */
const MAX_STRIKES_PER_RUNNER = 32;
const MAX_LISTED = 50;
const WORK = "execution_id || '|' || step_id";
const WORK_OF_JOB = `(SELECT ${WORK} FROM runner_jobs WHERE id = :job)`;
const CLEAR = `UPDATE job_failures SET strike = ${STRIKE.none} WHERE strike > 0`;
const OF_THE_HOST = `substr(op, 1, ${TASK_OP_PREFIX.length}) <> '${TASK_OP_PREFIX}'`;

function strikeOf({ op, code, fault }: NewFailure): number {
  if (isTaskOp(op) && (code === CRASH || code.startsWith('exit_'))) return STRIKE.excused;
  return fault === 'host' || fault === 'suspect' ? STRIKE.counts : STRIKE.none;
}

function insertText(where: string, onConflict: string): string {
  return `INSERT INTO job_failures (job_id, execution_id, work_id, runner_key, op, code, fault, message, log, failed_at, strike)
    SELECT id, execution_id, ${WORK}, runner_key, :op, :code, :fault, :message, :log, :now, :strike
    FROM runner_jobs WHERE ${where} ON CONFLICT (job_id, op, code) DO UPDATE SET ${onConflict}`;
}

/**
 * Returns the statement that stores a failure which an engine client reports. Such a failure is never a strike, and it
 * does not replace the runner's own report of that op.
 */
export function reportedFailure(where: string, job: string, failure: NewFailure, now: number): Statement {
  const text = insertText(where, 'log = coalesce(job_failures.log, excluded.log)');
  return [text, { ...failure, job, now, strike: STRIKE.none }];
}

export class FailureTable {
  constructor(
    private readonly database: Database,
    private readonly instance: string,
  ) {}

  /**
   * Stores a failure, if this runner still holds the job. Returns whether the failure is of a kind that is a strike,
   * even if it was not stored.
   */
  async add({ jobId, epoch, link }: Hold, failure: NewFailure, now: number): Promise<boolean> {
    const strike = strikeOf(failure);
    const isStrike = strike !== STRIKE.none;
    const values = { ...failure, job: jobId, epoch, link, instance: this.instance, now, strike };
    const replace = ['runner_key', 'fault', 'message', 'log', 'failed_at', 'strike'];
    const insert = insertText(GUARD, replace.map((column) => `${column} = excluded.${column}`).join(', '));
    const alike = `work_id = ${WORK_OF_JOB} AND code = :code AND fault = 'suspect'`;
    const excuse = `UPDATE job_failures SET strike = ${STRIKE.excused} WHERE strike = ${STRIKE.counts} AND ${alike}
      AND (SELECT count(DISTINCT runner_key) FROM job_failures WHERE ${alike}) > 1`;
    const ofRunner = `runner_key = (SELECT runner_key FROM runner_jobs WHERE id = :job)
      AND ${isTaskOp(failure.op) ? 'op = :op' : OF_THE_HOST}`;
    const trim = `${CLEAR} AND ${ofRunner} AND failed_at < (SELECT failed_at FROM job_failures
      WHERE strike > 0 AND ${ofRunner} ORDER BY failed_at DESC LIMIT 1 OFFSET ${MAX_STRIKES_PER_RUNNER - 1})`;
    await this.database.run(...(isStrike ? [insert, excuse, trim] : [insert]).map((text): Statement => [text, values]));
    return isStrike;
  }

  /** Clears the strikes of an op that has succeeded in a retry on the same runner. */
  async withdraw(job: string, op: string): Promise<void> {
    await this.database.run([`${CLEAR} AND job_id = :job AND op = :op`, { job, op }]);
  }

  /**
   * Updates the strikes (failures that count towards a quarantine) after a job has succeeded. It clears the runner's
   * strikes from before the job began, except those of other tasks. The success also proves that the input was good, so
   * earlier failures of the same work that were blamed on the input start to count. Nothing changes if the job itself
   * has a strike.
   */
  async succeeded(job: string, runner: string, taskOp = ''): Promise<void> {
    const isClean = 'NOT EXISTS (SELECT 1 FROM job_failures WHERE job_id = :job AND strike > 0)';
    await this.database.run(
      [
        `${CLEAR} AND runner_key = :runner AND (${OF_THE_HOST} OR op = :taskOp) AND ${isClean}
           AND failed_at <= (SELECT started_at FROM runner_jobs WHERE id = :job)`,
        { job, runner, taskOp },
      ],
      [
        `UPDATE job_failures SET strike = ${STRIKE.counts}
         WHERE work_id = ${WORK_OF_JOB} AND strike = ${STRIKE.excused} AND ${isClean}`,
        { job },
      ],
    );
  }

  /** Clears a runner's strikes. Returns false if no such runner has connected. */
  async pardon(runner: string): Promise<boolean> {
    const [known = []] = await this.database.run(
      ['SELECT runner_key FROM runner_links WHERE runner_key = :runner', { runner }],
      [`${CLEAR} AND runner_key = :runner`, { runner }],
    );
    return known.length > 0;
  }

  async expireStrikes(before: number): Promise<void> {
    await this.database.run([`${CLEAR} AND failed_at < :before`, { before }]);
  }

  /** All strikes, oldest first. */
  async strikes(): Promise<StrikeRow[]> {
    const [rows = []] = await this.database.run([
      `SELECT job_id, execution_id, work_id, runner_key, op, code, message, failed_at, strike,
         (SELECT started_at FROM runner_jobs WHERE id = job_id) AS started_at
       FROM job_failures WHERE strike > 0`,
    ]);
    return rows.map((row) => fromRow<StrikeRow>(row)).sort((a, b) => a.failedAt - b.failedAt);
  }

  /** A checksum of {@link strikes} that is cheap enough to poll. */
  async strikesChecksum(): Promise<string> {
    const [rows] = await this.database.run([
      'SELECT count(*) AS strikes, sum(strike * (1 + failed_at % 1000000007)) AS total FROM job_failures WHERE strike > 0',
    ]);
    return JSON.stringify(rows);
  }

  /** Lists a job's latest failures, newest first. */
  async ofJob(job: string): Promise<StoredFailure[]> {
    // With `+ 0` no index can serve the sort, so the database finds the job's few failures first and then sorts them.
    const [rows = []] = await this.database.run([
      `SELECT job_id, runner_key, op, code, fault, message, log, failed_at FROM job_failures
       WHERE job_id = :job ORDER BY failed_at + 0 DESC, op LIMIT ${MAX_LISTED}`,
      { job },
    ]);
    return rows.map((row) => fromRow(row));
  }

  /** The latest failed ops of all jobs. An op that was handed back has not failed. */
  async latestOps(): Promise<Omit<StoredFailure, 'log'>[]> {
    const [rows = []] = await this.database.run([
      `SELECT job_id, runner_key, op, code, fault, message, failed_at FROM job_failures
       WHERE op <> '' AND code <> 'handed_back' ORDER BY failed_at DESC LIMIT ${MAX_LISTED}`,
    ]);
    return rows.map((row) => fromRow(row));
  }
}
