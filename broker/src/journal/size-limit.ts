/**
 * Finds the finished jobs that exceed the size limit. It adds up their sizes from the most recently finished backwards,
 * a page at a time. A job does not count while an unfinished job or an open session needs it, because it cannot be
 * removed yet.
 */
import type { Sql } from './statements.js';

/** The sort key of a finished job. Jobs sort by end time, as in the index `outcomes_by_completion`. */
export type EndKey = readonly [completedAt: number, state: number, seq: number];

/** Returns a key that sorts after the jobs that ended before `time`, and before all other finished jobs. */
export function endedBefore(time: number): EndKey {
  return [time, -1, 0];
}

/** An SQL test that a row of `jobs` belongs to no open session. */
export const IS_OUTSIDE_OPEN_SESSIONS =
  '(session_id IS NULL OR session_id NOT IN (SELECT id FROM sessions WHERE closed_at IS NULL))';

const PAGE_JOBS = 256;
/** The estimated size of a job's ids, numbers and index entries. */
const ROW_BYTES = 200;
/**
 * After the finished jobs' sizes have been added up, the next measurement waits this long for each job that was read.
 * That limits the measuring to a few percent of the broker's time.
 */
const PAUSE_MS_PER_JOB = 0.1;
/** If the journal grows by this share of its limit, the jobs' sizes are measured again without the usual pause. */
const URGENT_GROWTH = 1 / 16;

const TEXT_BYTES = ['args', 'terms', 'execution', 'jobs.error', 'outcomes.error', 'result', 'failure']
  .map((column) => `ifnull(octet_length(${column}), 0)`)
  .join(' + ');

const PAGE = `SELECT completed_at, outcomes.state, outcomes.seq, iif(${IS_OUTSIDE_OPEN_SESSIONS}
    AND NOT EXISTS (SELECT 1 FROM dependencies WHERE parent = jobs.id
      AND NOT EXISTS (SELECT 1 FROM outcomes AS ended WHERE ended.seq = child))
    AND NOT EXISTS (SELECT 1 FROM steps CROSS JOIN jobs AS script ON script.id = root WHERE job = jobs.id
      AND NOT EXISTS (SELECT 1 FROM outcomes AS ended WHERE ended.seq = script.seq)),
    ${ROW_BYTES} + ${TEXT_BYTES}
      + (SELECT total(octet_length(body)) FROM payloads WHERE key BETWEEN jobs.seq * 2 AND jobs.seq * 2 + 1), 0)
  FROM outcomes CROSS JOIN jobs USING (seq) WHERE (completed_at, outcomes.state, outcomes.seq) < (?, ?, ?)
  ORDER BY completed_at DESC, outcomes.state DESC, outcomes.seq DESC LIMIT ${PAGE_JOBS}`;

export class SizeLimit {
  #count: { before: EndKey; bytes: number } | null = null;
  /**
   * Describes the last measurement of the jobs' sizes. `changes` is SQLite's `total_changes()` at its start, and
   * `usedBytes` is the journal's smallest size since then. `restsUntil` is when the pause before the next one ends.
   */
  #last = { changes: -1, usedBytes: 0, restsUntil: 0 };

  constructor(
    private readonly sql: Sql,
    private readonly maxBytes: number,
  ) {}

  /**
   * Continues to add up the sizes of finished jobs, newest first and at most `PAGE_JOBS` per call. If the sum exceeds
   * `maxBytes`, returns a cutoff key: the jobs that sort before it must be removed. Returns 'counting' if another call
   * is needed, and null if there is nothing to remove for now. `usedBytes` is the journal's size, and `now` is
   * monotonic ms.
   */
  advance(usedBytes: number, now: number): EndKey | 'counting' | null {
    const count = usedBytes > this.maxBytes ? (this.#count ?? this.#begin(usedBytes, now)) : null;
    this.#count = null;
    if (count === null) return null;
    const page = this.sql(PAGE).raw().all(count.before) as [...EndKey, bytes: number][];
    this.#last.restsUntil += page.length * PAUSE_MS_PER_JOB;
    for (const [completedAt, state, seq, bytes] of page) {
      // The latest job stays even if it exceeds the limit alone.
      if (count.bytes > 0 && count.bytes + bytes > this.maxBytes) return count.before;
      count.bytes += bytes;
      count.before = [completedAt, state, seq];
    }
    if (page.length < PAGE_JOBS) return null;
    this.#count = count;
    return 'counting';
  }

  #begin(usedBytes: number, now: number): { before: EndKey; bytes: number } | null {
    const last = this.#last;
    last.usedBytes = Math.min(last.usedBytes, usedBytes);
    const changes = this.sql('SELECT total_changes()').pluck().get() as number;
    const isUrgent = usedBytes - last.usedBytes > this.maxBytes * URGENT_GROWTH;
    if (changes === last.changes || (now < last.restsUntil && !isUrgent)) return null;
    this.#last = { changes, usedBytes, restsUntil: now };
    return { before: endedBefore(Number.MAX_SAFE_INTEGER), bytes: 0 };
  }
}
