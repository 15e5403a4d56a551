/** Reads pages of jobs and sessions for inspection. A cursor is the key of the last row shown. */
import { partsQueue } from '@reelhost/protocol';
import type { Database } from 'better-sqlite3';
import { cursorAfter, type Ended, type JobPage, type PageRequest, type SessionPage } from '../core/index.js';
import { type JobRow, jobOf, LIST_JOBS, STATE_NUMBER, sessionOf } from './rows.js';
import { TOMBSTONE } from './schema.js';

/**
 * Returns a page of jobs, newest first. With `state`, it lists the jobs that ended in that state, where `failed` means
 * any failure. The core answers a request for an unfinished state itself.
 *
 * Without `state`, `id` may give a session's id or a prefix of a job id. Both lookups use an index. A short prefix can
 * still match many jobs, because the ids that the broker generates begin with the time.
 */
export function listJobs(database: Database, request: PageRequest): JobPage {
  const { state, limit, cursor, id, tasks } = request;
  if (state !== undefined) return pageOf(endedJobs(database, state, request), limit, true);
  const which = `jobs.seq IN (
    SELECT seq FROM jobs WHERE session_id = ? UNION ALL SELECT seq FROM jobs WHERE id BETWEEN ? AND ?)`;
  const text = `${LIST_JOBS} WHERE ${id === undefined ? 'true' : which} AND jobs.seq < ?
    AND ifnull(outcomes.state, 0) < ${TOMBSTONE}${ofTasks('task', tasks)}${ofQueue('queue', request)}
    ORDER BY jobs.seq DESC LIMIT ?`;
  const ids = id === undefined ? [] : [id, id, `${id}g`];
  const rows = database
    .prepare(text)
    .all(...ids, Number(cursor ?? Number.MAX_SAFE_INTEGER), ...filterValues(request), limit);
  return pageOf(rows as JobRow[], limit);
}

/** The steps of the job `id`, oldest first. */
export function listSteps(database: Database, { id, limit, cursor }: PageRequest): JobPage {
  const text = `${LIST_JOBS} WHERE jobs.id IN (SELECT job FROM steps WHERE root = ?) AND +jobs.seq > ?
    AND ifnull(outcomes.state, 0) < ${TOMBSTONE} ORDER BY +jobs.seq LIMIT ?`;
  return pageOf(database.prepare(text).all(id, Number(cursor ?? 0), limit) as JobRow[], limit);
}

/**
 * Selects a job's failed steps, latest first. Its parameters are the id of the outermost job and the earliest end time.
 * It returns several steps, so that the caller can find the failed steps that are nested in the latest one.
 */
export const FAILED_STEPS = `${LIST_JOBS} WHERE jobs.id IN (SELECT job FROM steps WHERE root = ?)
  AND +outcomes.failure IS NOT NULL AND +outcomes.completed_at >= ? ORDER BY +outcomes.completed_at DESC, +jobs.seq LIMIT 64`;

function ofQueue(column: string, { queue, top_level: isTopLevel }: PageRequest): string {
  const level = isTopLevel === true ? ` AND ${column} NOT GLOB '${partsQueue('*')}'` : '';
  return queue === undefined ? level : `${level} AND ${column} = ?`;
}

/** The parameters of {@link ofTasks}, and then that of {@link ofQueue}. */
function filterValues({ tasks = [], queue }: PageRequest): readonly string[] {
  return queue === undefined ? tasks : [...tasks, queue];
}

/**
 * Builds an SQL condition with one parameter per task. The column has no index, because that would slow each enqueue.
 */
function ofTasks(column: string, tasks: readonly string[] | undefined): string {
  return tasks === undefined ? '' : ` AND ${column} IN (${tasks.map(() => '?').join()})`;
}

function pageOf(rows: readonly JobRow[], limit: number, isByEnd = false): JobPage {
  const jobs = rows.map(jobOf);
  const last = jobs[limit - 1];
  return { jobs, nextCursor: last === undefined ? null : cursorAfter(last, isByEnd) };
}

/** Lists finished jobs by end time, so that an index alone selects the page and only its jobs are read. */
function endedJobs(database: Database, state: string, request: PageRequest): JobRow[] {
  const { limit, cursor, tasks } = request;
  const [from = Number.MAX_SAFE_INTEGER, before = Number.MAX_SAFE_INTEGER] = cursor?.split('.').map(Number) ?? [];
  const which = state === 'failed' ? 'failure IS NOT NULL' : `state = ${STATE_NUMBER[state] ?? -1}`;
  const ofJob = (column: string): string => `(SELECT ${column} FROM jobs WHERE jobs.seq = outcomes.seq)`;
  const selected = ofTasks(ofJob('task'), tasks) + ofQueue(ofJob('queue'), request);
  const seqs = database
    .prepare(
      `SELECT seq FROM outcomes WHERE completed_at <= ? AND ${which} AND (completed_at < ? OR seq < ?)${selected}
       ORDER BY completed_at DESC, seq DESC LIMIT ?`,
    )
    .pluck();
  const find = database.prepare(`${LIST_JOBS} WHERE jobs.seq = ?`);
  const found = seqs.all(before, before, from, ...filterValues(request), limit) as number[];
  return found.map((seq) => find.get(seq) as JobRow);
}

/** Lists the jobs and sessions that have ended since a time. Both queries use an index on the end time. */
export function listEnded(database: Database, since: number, limit: number): Ended {
  const jobs = database
    .prepare(
      `${LIST_JOBS} WHERE completed_at >= ? AND outcomes.state < ${TOMBSTONE} AND session_id IS NULL
       ORDER BY completed_at DESC LIMIT ?`,
    )
    .all(since, limit) as JobRow[];
  const sessions = database
    .prepare('SELECT * FROM sessions WHERE closed_at >= ? ORDER BY closed_at DESC LIMIT ?')
    .all(since, limit);
  return { jobs: jobs.map(jobOf).reverse(), sessions: sessions.map(sessionOf).reverse() };
}

/** Lists sessions, optionally those whose id or label begins with `id`. A scan suffices, because sessions are few. */
export function listSessions(database: Database, { state, limit, cursor, id }: PageRequest): SessionPage {
  const rows = database
    .prepare(
      `SELECT * FROM sessions WHERE id > ? AND state = ifnull(?, state)
       AND (instr(id, ?) = 1 OR instr(labels, ?) > 0) ORDER BY id LIMIT ?`,
    )
    .all(cursor ?? '', state ?? null, id ?? '', `:"${id}`, limit);
  const sessions = rows.map(sessionOf);
  return { sessions, nextCursor: sessions.length < limit ? null : (sessions.at(-1)?.id ?? null) };
}
