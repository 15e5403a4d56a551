/**
 * Writes jobs to the journal: a row for a new job, a row for its end, and updates in between. It works within the
 * caller's transaction. The rows can be read after {@link JobWriter.finish}.
 */

import { hasFailed, type Job } from '../core/index.js';
import type { Frontier } from './frontier.js';
import { type Counted, IS_STEP } from './job-counts.js';
import { executionText, JOB_COLUMNS, STATE_NUMBER, termsText } from './rows.js';
import { INLINE_BYTES } from './schema.js';
import { RowBatch, type Sql } from './statements.js';

const RARE_COLUMNS = ['delay_ms', 'run_at', 'due_at', 'session_id', 'error', 'terms'];

const UNLINK = 'DELETE FROM dependencies WHERE child = ?';

/** Removes all rows of a job. If it was finished, returns its final state and whether it was a step. */
export function deleteJob(sql: Sql, seq: number): Counted | undefined {
  sql('DELETE FROM payloads WHERE key IN (?, ?)').run(seq * 2, seq * 2 + 1);
  const isStep = sql(`DELETE FROM jobs WHERE seq = ? RETURNING ${IS_STEP}`).pluck().get(seq) === 1;
  sql(UNLINK).run(seq);
  const state = sql('DELETE FROM outcomes WHERE seq = ? RETURNING state').pluck().get(seq) as number | undefined;
  return state === undefined ? undefined : { state, isStep };
}

export class JobWriter {
  /**
   * Inserts the jobs that need none of `RARE_COLUMNS`. Most jobs need none, and their rows are 10% cheaper to write.
   */
  readonly #plainJobs: RowBatch;
  readonly #jobs: RowBatch;
  readonly #outcomes: RowBatch;

  constructor(
    private readonly sql: Sql,
    private readonly frontier: Frontier,
  ) {
    const common = JOB_COLUMNS.filter((column) => !RARE_COLUMNS.includes(column));
    this.#plainJobs = new RowBatch(sql, 'INSERT INTO jobs', common);
    this.#jobs = new RowBatch(sql, 'INSERT INTO jobs', [...common, ...RARE_COLUMNS]);
    const columns = ['seq', 'state', 'completed_at', 'result_bytes', 'error', 'result', 'failure'];
    this.#outcomes = new RowBatch(sql, 'INSERT OR REPLACE INTO outcomes', columns);
  }

  /** Writes the current state of a job. Call it once per job and transaction. @throws SqliteError */
  write(job: Job): void {
    if (!job.stored) this.#writeNew(job);
    else if (job.state !== 'completed') this.#writeChange(job);
    if (
      job.stored &&
      (job.newPriority ?? job.cancelId ?? job.foreign ?? job.undeliveredStep ?? job.suspension) !== null
    )
      this.sql('UPDATE jobs SET terms = ? WHERE seq = ?').run(termsText(job), job.seq);
    if (job.completedAt === null) return;
    const { seq, completedAt, resultBytes, failure } = job;
    const state = STATE_NUMBER[job.state] as number;
    const result = this.#inline(seq * 2 + 1, job.result);
    this.#outcomes.add([seq, state, completedAt, resultBytes, errorOf(job), result, failure]);
    this.frontier.settled(seq);
    if (job.definition.after.length > 0 && !hasFailed(job)) this.sql(UNLINK).run(seq);
  }

  /** Writes the remaining rows, so that they can be read. @throws SqliteError */
  finish(): void {
    for (const rows of [this.#plainJobs, this.#jobs, this.#outcomes]) rows.finish();
  }

  drop(): void {
    for (const rows of [this.#plainJobs, this.#jobs, this.#outcomes]) rows.drop();
  }

  #writeNew(job: Job): void {
    const { seq, id, attempt, createdAt, dueAt } = job;
    const { task, queue, maxAttempts, timeoutMs, delayMs, runAt, sessionId } = job.definition;
    const state = STATE_NUMBER[job.state] as number;
    const needsSecrets = job.hasSecrets ? 1 : 0;
    const args = this.#inline(seq * 2, job.args);
    const terms = termsText(job);
    const isPlain =
      terms === null &&
      delayMs === null &&
      runAt === null &&
      dueAt === null &&
      sessionId === null &&
      job.error === null;
    const rows = isPlain ? this.#plainJobs : this.#jobs;
    this.frontier.added(seq);
    rows.add([seq, id, task, queue, state, attempt, maxAttempts, timeoutMs, createdAt, job.interruptions]);
    rows.add([needsSecrets, executionText(job.execution), job.argsBytes, args]);
    if (!isPlain) rows.add([delayMs, runAt, dueAt, sessionId, errorOf(job), terms]);
    for (const parent of job.definition.after) this.sql('INSERT INTO dependencies VALUES (?, ?)').run(parent, seq);
  }

  /** Updates the job's row. A completed job needs no update, because its outcome has all that changed. */
  #writeChange(job: Job): void {
    const { seq, attempt, dueAt, interruptions } = job;
    const state = STATE_NUMBER[job.state];
    // Keep the column `execution` when the job ends, because it records when the job's last run began.
    const hasEnded = job.completedAt === null ? 0 : 1;
    this.sql(
      'UPDATE jobs SET state = ?, attempt = ?, due_at = ?, interruptions = ?, execution = iif(?, execution, ?), error = ? WHERE seq = ?',
    ).run(state, attempt, dueAt, interruptions, hasEnded, executionText(job.execution), errorOf(job), seq);
  }

  /** Returns `text` if it is short enough to store inline. Otherwise writes it to `payloads` and returns null. */
  #inline(key: number, text: string | null): string | null {
    if (text === null || text.length <= INLINE_BYTES) return text;
    this.sql('INSERT OR REPLACE INTO payloads (key, body) VALUES (?, ?)').run(key, text);
    return null;
  }
}

function errorOf(job: Job): string | null {
  return job.error === null ? null : JSON.stringify(job.error);
}
