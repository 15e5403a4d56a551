/** Neither a page of the job list nor a claim costs more with a long history and a backlog. */
import { PostgresServer, requires, Scope } from '@reelhost/fixtures/harness';
import pg from 'pg';
import { afterEach, expect, test } from 'vitest';
import { JOB_STATES } from '../core/transitions.js';
import { AttemptTable } from './attempts.js';
import { FleetTable } from './fleet.js';
import { HistoryTable } from './history.js';
import { openPostgres } from './postgres.js';
import { openSqlite } from './sqlite.js';
import { Store } from './store.js';

const scope = new Scope();
afterEach(() => scope.close());

const KIND = { jobType: 'video.compile', target: 'CloudPool', orgId: 'org' };
const LANE = { id: 'mine', ...KIND, runtimeImageDigest: null, fontsetVersion: null };
const RUNS = 21;
const NEWEST = Number.MAX_SAFE_INTEGER;

/** The failed jobs and those of `pool:old` are the oldest: the worst case for a list that begins at the newest. */
const PAGES = [
  { what: 'the first page', filter: {}, jobs: 50, index: 'INTEGER PRIMARY KEY' },
  { what: 'finished', filter: { states: ['Succeeded', 'Failed'] }, before: 1_700, jobs: 50, index: 'history_by_state' },
  { what: 'failed', filter: { states: ['Failed'] }, jobs: 50, index: 'history_by_state' },
  {
    what: 'failed, not handed back',
    filter: { states: ['Failed'], withoutHandedBack: true },
    jobs: 50,
    index: 'history_by_state',
  },
  { what: 'waiting', filter: { states: ['Queued'] }, jobs: 50, index: 'history_waiting' },
  { what: 'running', filter: { states: ['Running'] }, jobs: 0, index: 'held_jobs' },
  { what: 'by runner', filter: { runnerKey: 'pool:old' }, jobs: 50, index: 'history_by_runner_key' },
  { what: 'by name', filter: { name: 'done-7' }, jobs: 1, index: 'history_by_name' },
  { what: 'by execution', filter: { executionId: 'done-7' }, jobs: 1, index: 'history_by_execution_id' },
  { what: 'waiting, by name', filter: { name: 'early-7' }, jobs: 1, index: 'history_waiting_by_name' },
  {
    what: 'waiting, by execution',
    filter: { executionId: 'early-7' },
    jobs: 1,
    index: 'history_waiting_by_execution_id',
  },
  { what: 'by organisation', filter: { orgId: 'other' }, jobs: 0, index: 'INTEGER PRIMARY KEY' },
  { what: 'by job type', filter: { states: ['Queued'], jobType: 'other' }, jobs: 0, index: 'history_waiting' },
  { what: 'by task', filter: { task: 'ocr' }, jobs: 0, index: 'INTEGER PRIMARY KEY' },
  { what: 'a text search', filter: { find: 'absent' }, jobs: 0, index: 'INTEGER PRIMARY KEY' },
];

const list = (database, { filter, before = NEWEST }) =>
  new HistoryTable(database).page({ states: JOB_STATES, ...filter }, before, 50);

async function insert(database, name, count, lane) {
  const ended =
    name === 'done'
      ? `CASE WHEN n <= 100 THEN 'Failed' ELSE 'Succeeded' END, 1, CASE WHEN n <= 200 THEN :old ELSE :pool || n % 50 END`
      : `'Queued', NULL, NULL`;
  // In portions, because a statement has a time limit.
  for (let from = 0; from < count; from += 1_000) {
    await database.run([
      `INSERT INTO runner_jobs (id, idempotency_key, execution_id, name, state, finished_at, runner_key, lane, step_id,
         iteration, purpose, job_type, target, org_id, priority, timeout_sec, idle_timeout_sec, max_output_bytes,
         is_one_shot, max_attempts, created_at, attempt, lease_epoch, requires, spec)
       SELECT :name || n, :name || n, :name || n, :name || n, ${ended}, :lane, 's', 0, 'p', 'video.compile', 'CloudPool',
         'org', 0, 600, 300, 1000, 0, 2, 0, 0, 0, '{}', '{}' FROM generate_series(${from + 1}, ${from + 1_000}) AS n`,
      { name: `${name}-`, lane, old: 'pool:old', pool: 'pool:' },
    ]);
  }
}

/** The blocks that each kind of work touches. For the claims, `backlog` jobs wait behind more that no runner can take. */
async function blocksOf(server, finished, backlog) {
  const url = await server.database();
  const database = scope.use(openPostgres(url));
  // On a busy machine, work on the whole table exceeds the time limit of the gateway's connections.
  const admin = new pg.Client(url);
  await admin.connect();
  scope.defer('the connection without a time limit', () => admin.end());
  const { queue, attempts } = await Store.open(database, 'one', 1_000, Date.now());
  await queue.addLane(LANE);
  await queue.addLane({ ...LANE, id: 'misfits', jobType: 'remotion.workspace-session' });
  await insert(database, 'early', 1_000, 'misfits');
  await insert(database, 'done', finished, LANE.id);
  await database.run(['CREATE EXTENSION pg_stat_statements']);
  const count = async (work) => {
    await database.run(['SELECT pg_stat_statements_reset()']);
    await work();
    const [[{ blocks }]] = await database.run([
      `SELECT sum(shared_blks_hit + shared_blks_read) AS blocks FROM pg_stat_statements WHERE query ~ 'runner_jobs'`,
    ]);
    return Number(blocks);
  };
  await insert(database, 'misfit', backlog, 'misfits');
  await insert(database, 'queued', backlog, LANE.id);
  const blocks = {};
  const listAll = async (when) => {
    await admin.query('ANALYZE runner_jobs');
    for (const page of PAGES) {
      // After five runs on a connection, PostgreSQL may switch to one plan for all values.
      const runs = async () => {
        for (let run = 0; run < RUNS; run++) expect((await list(database, page)).jobs).toHaveLength(page.jobs);
      };
      blocks[`${page.what}, ${when}`] = Math.round((await count(runs)) / RUNS);
    }
  };
  await listAll('all names differ');
  const history = new HistoryTable(database);
  await admin.query(`UPDATE runner_jobs SET job_key = id WHERE id LIKE '%8'`);
  await admin.query('ANALYZE runner_jobs');
  blocks['later attempts'] = await count(async () => {
    for (let run = 0; run < RUNS; run++)
      expect((await attempts.sequels(['done-7', 'done-8'], ['done-108'])).size).toBe(0);
  });
  blocks['cancelled keys'] = await count(async () => {
    for (let run = 0; run < RUNS; run++) {
      expect(await attempts.cancelKey('done-8', 'done-8', run)).toEqual([]);
      expect(await attempts.isCancelled('done-18')).toBe(false);
    }
  });
  for (const [filter, total, isExact] of [
    [{ states: ['Failed', 'Expired'], withoutHandedBack: true }, 100, true],
    [{ states: ['Succeeded'] }, Math.min(finished - 100, 10_000), finished < 10_000],
    [{ states: ['Failed'], find: 'done-1' }, 12, true],
    [{ states: JOB_STATES, find: 'absent' }, 0, false],
  ])
    expect(await history.total(filter)).toEqual({ total, isExact });
  for (const together of [1, 50]) {
    blocks[`a claim of ${together}`] = await count(async () => {
      const { jobs } = await queue.first([LANE], together, 1_000);
      const shares = jobs.map(({ id }) => ({ jobId: id, runnerKey: 'pool:w', link: 1, sessionId: id }));
      const now = Date.now();
      const claimed = await queue.claim(shares, { now, leaseEndsAt: now + 45_000, answerBy: now + 10_000 });
      expect(claimed).toHaveLength(together);
    });
  }
  // Now the statistics say that a filter selects nearly everything.
  await admin.query(`UPDATE runner_jobs SET name = 'same', execution_id = 'same' WHERE id NOT LIKE '%-7'`);
  await admin.query(`UPDATE runner_jobs SET runner_key = 'same' WHERE runner_key <> 'pool:old'`);
  await admin.query('VACUUM runner_jobs');
  await listAll('most names are equal');
  blocks.control = await count(() => database.run(['SELECT count(spec) FROM runner_jobs']));
  return blocks;
}

test.runIf(requires('postgres'))(
  'PostgreSQL touches about as many blocks with 40 times the history and 10 times the backlog',
  async () => {
    const server = await PostgresServer.run(scope, ['fsync=off', 'shared_preload_libraries=pg_stat_statements']);
    const few = await blocksOf(server, 1_000, 1_000);
    const many = await blocksOf(server, 40_000, 10_000);
    // Deeper indexes and other plans cost a few more blocks. The control reads the whole table.
    const grown = Object.keys(few).filter((what) => !(many[what] <= 3 * few[what] + 20));
    expect(grown, JSON.stringify({ few, many })).toEqual(['control']);
  },
  240_000,
);

// The gateway gathers no statistics in SQLite, so these plans hold at any size.
test.each(PAGES)('SQLite lists $what from $index', async (page) => {
  const database = scope.use(openSqlite(undefined));
  await Store.open(database, 'one', 10, Date.now());
  const steps = [];
  const explain = async ([text, values]) => {
    const [rows] = await database.run([`EXPLAIN QUERY PLAN ${text}`, values]);
    steps.push(...rows.map(({ detail }) => detail).filter((step) => step.includes('runner_jobs')));
    return [];
  };
  await list({ run: explain }, page);
  expect(steps.join('\n')).toContain(page.index);
  // These two indexes hold only unfinished jobs.
  expect(steps.filter((step) => /^SCAN runner_jobs(?! USING INDEX (held|waiting)_jobs)/.test(step))).toEqual([]);
});

test('SQLite finds the attempts of a key, and the jobs that have timed out, from their indexes', async () => {
  const database = scope.use(openSqlite(undefined));
  await Store.open(database, 'one', 10, Date.now());
  const steps = [];
  const run = async (...statements) => {
    const plans = await database.run(...statements.map(([text, values]) => [`EXPLAIN QUERY PLAN ${text}`, values]));
    steps.push(...plans.flat().map(({ detail }) => detail));
    return [];
  };
  const explaining = { dialect: database.dialect, run };
  const attempts = new AttemptTable(explaining);
  await attempts.sequels(['a'], ['b']);
  await attempts.cancelKey('key', 'a', 0);
  await attempts.isCancelled('key');
  expect(steps.filter((step) => /^SCAN (runner_jobs|job|later)\b/.test(step))).toEqual([]);
  await new FleetTable(explaining).read(0);
  for (const index of ['attempts', 'cancelled_keys', 'failed_jobs', 'timed_out_jobs'])
    expect(steps.join('\n')).toContain(`INDEX ${index}`);
});
