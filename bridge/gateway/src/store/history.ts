/**
 * Lists jobs page by page, newest first. The cost of a page does not depend on the number of finished jobs: the query
 * reads a bounded range of the indexes that fit the filter best, and the rest of the filter is applied to those rows.
 *
 * The `history_*` indexes, and the subqueries that read them, sort by the expression `-seq` instead of the column
 * `seq`. This keeps the database's query planner from choosing those indexes for other statements, and from scanning
 * the primary key to find the jobs in a rare state.
 */
import { folded } from '../core/fleet.js';
import type { JobTotal } from '../core/history.js';
import { isTerminal, JOB_STATES, type JobState } from '../core/transitions.js';
import type { Database } from './database.js';
import { HELD, type Job, LANE_NEEDS, LISTED_NAME, NOT_HANDED_BACK, withTask } from './rows.js';

const EXACT = ['executionId', 'name', 'runnerKey', 'orgId', 'jobType', 'task', 'senderId', 'sender'] as const;

export interface JobFilter extends Readonly<Partial<Record<(typeof EXACT)[number], string | undefined>>> {
  readonly states: readonly JobState[];
  /** Leaves out the jobs that are in the state `Failed` because they were handed back. */
  readonly withoutHandedBack?: boolean;
  /** A text to search for in the name, ids, job type, task, runner or error, ignoring case. */
  readonly find: string | undefined;
  /** A further condition. It gets the rows that a page has found, and returns those to keep. */
  readonly narrow?: (jobs: ListedJob[]) => Promise<ListedJob[]>;
}

export type ListedJob = Pick<
  Job,
  | 'seq'
  | 'id'
  | 'name'
  | 'state'
  | 'lane'
  | 'jobType'
  | 'target'
  | 'orgId'
  | 'executionId'
  | 'runnerKey'
  | 'maxOutputBytes'
  | 'createdAt'
  | 'startedAt'
  | 'finishedAt'
  | 'cancelReason'
  | 'cancelWhy'
  | 'cancelBy'
  | 'failure'
  | 'senderId'
  | 'sender'
> & { readonly runnerName: string | null; readonly task: string | null; readonly nameForRunners: string | null };

const COLUMNS = `seq, id, ${LISTED_NAME} AS name, name AS name_for_runners, state, lane, job_type, target, org_id,
  execution_id, runner_key, max_output_bytes, created_at, started_at, finished_at, cancel_reason, cancel_why, cancel_by,
  failure, sender_id, sender`;
/**
 * The filters that have an index, the most selective first. The first one that is set chooses the index. `senderId`
 * must precede every filter that can match several senders' jobs, because a page's cursor is the `seq` of a row that
 * was read, and must not reveal another sender's job.
 */
const INDEXED = [
  ['executionId', 'execution_id'],
  ['senderId', 'sender_id'],
  ['name', 'name'],
  ['runnerKey', 'runner_key'],
] as const;
/** Rows that one page examines for a filter without an index. */
const MAX_SCANNED = 1_000;
/** Rows of one state that a total counts. */
const MAX_COUNTED = 10_000;

export class HistoryTable {
  constructor(private readonly database: Database) {}

  /**
   * Returns at most `limit` matching jobs with a `seq` below `before`. Pass `next` as `before` to get the next page.
   */
  async page(
    filter: JobFilter,
    before: number,
    limit: number,
  ): Promise<{ jobs: ListedJob[]; next: number | undefined }> {
    const { conditions, key, isComplete } = planOf(filter);
    if (conditions.length === 0) return { jobs: [], next: undefined };
    const count = isComplete ? limit + 1 : MAX_SCANNED;
    const stretches = conditions.map((condition, at) => `SELECT seq FROM ${stretchOf(condition, at)}`);
    const newest =
      key === undefined && filter.states.length === JOB_STATES.length && filter.withoutHandedBack !== true
        ? `SELECT ${COLUMNS} FROM runner_jobs WHERE seq < :before ORDER BY seq DESC LIMIT :count`
        : `SELECT ${COLUMNS} FROM runner_jobs
           WHERE seq IN (${stretches.join(' UNION ALL ')} ORDER BY seq DESC LIMIT :count)`;
    const [found = []] = await this.database.run([
      `SELECT newest.*, ${LANE_NEEDS}, (SELECT name FROM runner_devices
         WHERE device_id = substr(runner_key, 8) AND runner_key LIKE 'device:%') AS runner_name FROM (${newest}) AS newest`,
      { before, after: -before, count, key: key ?? null },
    ]);
    const rows = found.map((row) => withTask<ListedJob>(row)).sort((a, b) => b.seq - a.seq);
    const candidates = rows.filter((row) => matches(row, filter));
    const matching = (await filter.narrow?.(candidates)) ?? candidates;
    const jobs = matching.slice(0, limit);
    if (matching.length > limit) return { jobs, next: jobs.at(-1)?.seq };
    return { jobs, next: rows.length === count ? rows.at(-1)?.seq : undefined };
  }

  /** Counts the matching jobs, but reads only a bounded number of rows, as a page does. */
  async total(filter: JobFilter): Promise<JobTotal> {
    const { conditions, key = null, isComplete } = planOf(filter);
    if (!isComplete || conditions.length === 0) {
      const { jobs, next } = await this.page(filter, Number.MAX_SAFE_INTEGER, MAX_SCANNED);
      return { total: jobs.length, isExact: next === undefined };
    }
    const [rows = []] = await this.database.run([
      conditions.map((condition, at) => `SELECT count(*) AS jobs FROM ${stretchOf(condition, at)}`).join(' UNION ALL '),
      { after: -Number.MAX_SAFE_INTEGER, count: MAX_COUNTED, key },
    ]);
    const counts = rows.map((row) => Number(row['jobs']));
    return { total: counts.reduce((a, b) => a + b), isExact: !counts.includes(MAX_COUNTED) };
  }
}

/** Returns the subquery that reads the newest `:count` rows of one index range. */
function stretchOf(condition: string, at: number): string {
  return `(SELECT seq FROM runner_jobs WHERE ${condition} AND -seq > :after ORDER BY -seq LIMIT :count) AS stretch_${at}`;
}

/**
 * Returns the SQL conditions for a filter, one for each index range to read. `isComplete` is true if the selected rows
 * need no further filtering.
 */
function planOf(filter: JobFilter): { conditions: string[]; key: string | undefined; isComplete: boolean } {
  const { states } = filter;
  const [field, column] = INDEXED.find(([name]) => filter[name] !== undefined) ?? [];
  const keyed = [column === undefined ? '' : ` AND ${column} = :key`];
  if (field === 'name') keyed.push(` AND title = :key AND coalesce(name, '') <> :key`);
  // Skip the queued jobs when filtering by runner, because they have none.
  const possible = JOB_STATES.filter((state) => state !== 'Queued' || filter.runnerKey === undefined);
  const conditions = possible
    .filter((state) => states.includes(state))
    .flatMap((state) => {
      // Add the condition of the state's partial index, because SQLite uses that index only if the query repeats it.
      const index = isTerminal(state)
        ? 'finished_at IS NOT NULL AND '
        : state === 'Queued'
          ? ''
          : `state IN ${HELD} AND `;
      const failed = state === 'Failed' && filter.withoutHandedBack === true ? ` AND ${NOT_HANDED_BACK}` : '';
      return keyed.map((key) => `${index}state = '${state}'${key}${failed}`);
    });
  const isSearch = filter.find !== undefined || filter.narrow !== undefined;
  const isComplete = !isSearch && EXACT.every((name) => name === field || filter[name] === undefined);
  return { conditions, key: field === undefined ? undefined : filter[field], isComplete };
}

function matches(job: ListedJob, filter: JobFilter): boolean {
  const named = filter.name === job.nameForRunners ? { ...job, name: job.nameForRunners } : job;
  if (EXACT.some((name) => filter[name] !== undefined && filter[name] !== named[name])) return false;
  if (filter.find === undefined) return true;
  const { code, message } = JSON.parse(job.failure ?? '{}') as { code?: string; message?: string };
  const texts = [
    job.name,
    job.nameForRunners,
    job.id,
    job.executionId,
    job.jobType,
    job.task,
    job.sender,
    job.runnerName,
    job.runnerKey,
    job.cancelWhy,
    code,
    message,
  ];
  return folded(texts.join('\n')).includes(folded(filter.find));
}
