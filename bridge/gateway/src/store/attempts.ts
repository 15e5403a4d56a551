/**
 * Links the attempts of one job of a sender. Attempts with a `jobKey` are linked by that key alone, and others by their
 * execution id. Only an attempt of the same step is a later one, because another step is other work.
 *
 * The operator's cancel of an attempt also cancels its key, which is recorded in that attempt's row. A cancel commits
 * the record before it lists the key's attempts, and a new attempt is committed before the record is read. So at least
 * one of the two sees the other, even at two replicas.
 */
import type { Sequel } from '../core/history.js';
import type { Database, Statement } from './database.js';

/** Selects the runner of the newest later attempt: an empty string if it has none, and null if there is no attempt. */
function laterRunner(isLinked: string): string {
  // With `+ 0` the database cannot prefer the primary key to the index of the link.
  return `(SELECT coalesce(later.runner_key, '') FROM runner_jobs later
    WHERE ${isLinked} AND later.step_id = job.step_id AND later.seq + 0 > job.seq ORDER BY later.seq + 0 DESC LIMIT 1)`;
}

const BY_KEY = laterRunner('later.job_key = job.job_key');
/** Unfinished and finished jobs have an index each. */
const BY_EXECUTION = ['NULL', 'NOT NULL']
  .map((end) => laterRunner(`later.finished_at IS ${end} AND later.execution_id = job.execution_id`))
  .join(', ');

export class AttemptTable {
  constructor(private readonly database: Database) {}

  /**
   * Returns the sequels of those jobs that have a later attempt, by job id. A job of `succeeded` needs a key to have one,
   * because an execution may repeat a step that has succeeded.
   */
  async sequels(cutShort: readonly string[], succeeded: readonly string[] = []): Promise<Map<string, Sequel>> {
    if (cutShort.length + succeeded.length === 0) return new Map();
    const select = (later: string, ids: readonly string[]): Statement => [
      `SELECT id, runner_key, ${later} AS later FROM runner_jobs job
       WHERE id ${this.database.dialect.oneOf(':jobs', 'id')}`,
      { jobs: JSON.stringify(ids.map((id) => ({ id }))) },
    ];
    const results = await this.database.run(
      select(`CASE WHEN job_key IS NULL THEN coalesce(${BY_EXECUTION}) ELSE ${BY_KEY} END`, cutShort),
      select(BY_KEY, succeeded),
    );
    const sequels = new Map<string, Sequel>();
    for (const { id, runner_key: own, later } of results.flat()) {
      if (later === null) continue;
      const hasGoneElsewhere = own !== null && later !== '' && later !== own;
      sequels.set(String(id), { hasLaterAttempt: true, hasGoneElsewhere });
    }
    return sequels;
  }

  /**
   * Records in the attempt `id` that the operator has cancelled its stored key. Returns the ids of the key's unfinished
   * attempts that are not being cancelled yet, the waiting ones first, because they would take the slots of the others.
   */
  async cancelKey(key: string, id: string, now: number): Promise<string[]> {
    await this.database.run(['UPDATE runner_jobs SET key_cancelled_at = :now WHERE id = :id', { id, now }]);
    const [open = []] = await this.database.run([
      `SELECT id FROM runner_jobs WHERE job_key = :key AND finished_at IS NULL AND cancel_deadline IS NULL
       ORDER BY state <> 'Queued', seq + 0`,
      { key },
    ]);
    return open.map((row) => String(row['id']));
  }

  /** Whether the operator has cancelled this stored key. */
  async isCancelled(key: string): Promise<boolean> {
    const [rows = []] = await this.database.run([
      'SELECT 1 AS one FROM runner_jobs WHERE job_key = :key AND key_cancelled_at IS NOT NULL LIMIT 1',
      { key },
    ]);
    return rows.length > 0;
  }
}
