/** No statement of the broker walks over a long history. large-journal.long.test.ts measures the cost in pages. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SQLite from 'better-sqlite3';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { finishedJob, recordsOf } from '../../tests/journal-rows.js';
import { Session } from '../core/index.js';
import { Maintenance } from './maintenance.js';
import { openJournal } from './opening.js';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'rhq-'));
});
afterEach(() => {
  rmSync(directory, { recursive: true, force: true });
});

const NOW = 1_767_225_600_000;
const RETENTION = { maxAgeMs: 1e12, maxJobs: 1_000_000, maxBytes: 1e12 };

/** Uses every function of the journal and returns all statements that were prepared. */
function statements(): { readonly all: string[]; readonly plan: (sql: string) => string[] } {
  const all = new Set<string>();
  const original = SQLite.prototype.prepare;
  const spy = vi.spyOn(SQLite.prototype, 'prepare').mockImplementation(function (this: SQLite.Database, sql: string) {
    all.add(sql.replace(/\s+/g, ' '));
    return original.call(this, sql) as never;
  });
  try {
    const opened = openJournal(directory, 'full', 'x');
    const { journal } = opened;
    const session = new Session('s', 't', '{}', NOW);
    const waiting = finishedJob(2, NOW, { completedAt: null, state: 'available', result: null });
    const inSession = finishedJob(3, NOW, { sessionId: 's' });
    journal.commit({
      ...recordsOf([finishedJob(1, NOW), waiting, inSession]),
      sessions: new Set([session]),
      tombstones: [inSession.id],
    });
    journal.commit(recordsOf([{ ...waiting, stored: true, state: 'executing' }, finishedJob(5000, NOW)]));
    journal.commit(recordsOf([{ ...finishedJob(2, NOW), stored: true }]));
    journal.jobCounts.byState();
    journal.findJob(waiting.id);
    journal.missingAmong([waiting.id]);
    journal.succeededAmong([waiting.id]);
    journal.readArgs(inSession);
    journal.findSession('s');
    journal.listJobs({ limit: 10 });
    journal.listJobs({ state: 'cancelled', limit: 10, cursor: '1.1' });
    journal.listJobs({ state: 'failed', limit: 10, cursor: '1.1' });
    journal.listJobs({ id: 's', limit: 10 });
    journal.listSessions({ limit: 10 });
    journal.listEnded(NOW, 10);
    const maintenance = new Maintenance(journal.database, { ...RETENTION, maxJobs: 0 }, journal.jobCounts);
    while (maintenance.slice(NOW, () => performance.now()));
    maintenance.truncateWal();
    journal.load();
    journal.close();
  } finally {
    spy.mockRestore();
  }
  const database = new SQLite(join(directory, 'broker.sqlite'), { readonly: true });
  const plan = (sql: string): string[] => {
    const nothing = Array.from({ length: sql.split('?').length - 1 }, () => null);
    const rows = database.prepare(`EXPLAIN QUERY PLAN ${sql}`).all(...nothing) as { detail: string }[];
    return rows.map(({ detail }) => detail);
  };
  return { all: [...all], plan };
}

test('every statement on jobs, their texts or sessions uses an index', () => {
  const { all, plan } = statements();
  const read = all.filter((sql) => /^(SELECT|UPDATE|DELETE|INSERT)/.test(sql));
  expect(read.length).toBeGreaterThan(20);
  const walks = read.flatMap((sql) =>
    plan(sql)
      .filter((step) => /^SCAN (jobs|outcomes|payloads|sessions)\b/.test(step) && !/count\(\*\)/.test(sql))
      .map((step) => `${step}: ${sql}`),
  );
  expect(walks).toEqual([]);
});

test('the statements of a job find it by its key, and opening reads only unfinished jobs', () => {
  const { all, plan } = statements();
  const planOf = (beginning: RegExp): string[] => plan(all.find((sql) => beginning.test(sql)) ?? `no ${beginning}`);
  expect(planOf(/WHERE jobs\.id = \?/)).toEqual([
    'SEARCH jobs USING INDEX sqlite_autoindex_jobs_1 (id=?)',
    'SEARCH outcomes USING INTEGER PRIMARY KEY (rowid=?) LEFT-JOIN',
  ]);
  expect(planOf(/^SELECT body FROM payloads/)).toEqual(['SEARCH payloads USING INTEGER PRIMARY KEY (rowid=?)']);
  for (const update of all.filter((sql) => sql.startsWith('UPDATE jobs'))) {
    expect(plan(update)).toEqual(['SEARCH jobs USING INTEGER PRIMARY KEY (rowid=?)']);
  }
  expect(planOf(/WHERE jobs\.seq IN \(SELECT seq FROM open_jobs\)/)[0]).toBe(
    'SEARCH jobs USING INTEGER PRIMARY KEY (rowid=?)',
  );
  expect(planOf(/WHERE jobs\.seq >= \?/)[0]).toBe('SEARCH jobs USING INTEGER PRIMARY KEY (rowid>?)');
  // Retention reads the oldest jobs only until its batch is full.
  expect(planOf(/^SELECT seq, jobs\.id/).join()).not.toMatch(/MATERIALIZE|TEMP B-TREE/);
  expect(planOf(/^SELECT max\(seq\)/)[0]).toMatch(/^SEARCH jobs/);
});

test('finished jobs are counted once; ended jobs, tombstones and retention then adjust the count', () => {
  const { journal } = openJournal(directory, 'normal', 'x');
  journal.commit(recordsOf(Array.from({ length: 500 }, (_, at) => finishedJob(at + 1, NOW))));
  expect(journal.jobCounts.byState()).toEqual({ completed: 500 });
  const counted = vi.spyOn(journal.database, 'prepare');
  const waiting = finishedJob(601, NOW, { completedAt: null, state: 'available', result: null });
  journal.commit(
    recordsOf([finishedJob(602, NOW, { state: 'cancelled' }), finishedJob(603, NOW, { state: 'discarded' }), waiting]),
  );
  journal.commit({ ...recordsOf([]), tombstones: [finishedJob(1, NOW).id, finishedJob(1, NOW).id, 'unknown'] });
  expect(journal.jobCounts.byState()).toEqual({ completed: 499, discarded: 1, cancelled: 1, expired: 1 });
  expect(counted.mock.calls.filter(([sql]) => /count\(/.test(sql))).toEqual([]);
  counted.mockRestore();
  const maintenance = new Maintenance(journal.database, { ...RETENTION, maxJobs: 100 }, journal.jobCounts);
  while (maintenance.slice(NOW, () => performance.now()));
  const rows = journal.database.prepare('SELECT count(*) FROM outcomes').pluck().get();
  expect([journal.jobCounts.total(), rows]).toEqual([100, 100]);
  journal.close();
});

test('jobs with one final state are listed latest end first, page by page, even when many ended at the same moment', () => {
  const { journal } = openJournal(directory, 'normal', 'x');
  const cancelled = (seq: number, at: number) => finishedJob(seq, at, { state: 'cancelled' });
  journal.commit(
    recordsOf([finishedJob(1, NOW), cancelled(2, NOW + 9), cancelled(3, NOW), cancelled(4, NOW), cancelled(5, NOW)]),
  );
  const pages: number[][] = [];
  for (let cursor: string | undefined; pages.length < 9; ) {
    const page = journal.listJobs({ state: 'cancelled', limit: 2, cursor });
    pages.push(page.jobs.map((job) => job.seq));
    if (page.nextCursor === null) break;
    cursor = page.nextCursor;
  }
  expect(pages).toEqual([[2, 5], [4, 3], []]);
  expect(journal.listJobs({ state: 'discarded', limit: 2 })).toEqual({ jobs: [], nextCursor: null });
  expect(journal.listJobs({ limit: 9, cursor: '4' }).jobs.map((job) => job.seq)).toEqual([3, 2, 1]);
  journal.close();
});

test('a list of one final state goes on after a job that has since been retried and has ended again', () => {
  const { journal } = openJournal(directory, 'normal', 'x');
  const cancelled = (seq: number, at: number) => finishedJob(seq, at, { state: 'cancelled' });
  journal.commit(recordsOf([1, 2, 3].map((seq) => cancelled(seq, NOW + seq))));
  const cursor = journal.listJobs({ state: 'cancelled', limit: 2 }).nextCursor ?? undefined;
  journal.database.prepare('UPDATE outcomes SET completed_at = ? WHERE seq = 2').run(NOW + 9);
  expect(journal.listJobs({ state: 'cancelled', limit: 2, cursor }).jobs.map((job) => job.seq)).toEqual([1]);
  journal.close();
});

test('the jobs of one session, or those whose id begins with a text, are listed newest first', () => {
  const { journal } = openJournal(directory, 'normal', 'x');
  const jobs = [1, 2, 3, 4].map((seq) => finishedJob(seq, NOW, { sessionId: seq === 2 ? null : 'f000' }));
  journal.commit(recordsOf(jobs));
  const seqs = (id: string, cursor = '99'): number[] =>
    journal.listJobs({ id, limit: 2, cursor }).jobs.map((job) => job.seq);
  expect(seqs(jobs[1]?.id ?? '')).toEqual([2]);
  expect([seqs('f000'), seqs('f000', '3')]).toEqual([
    [4, 3],
    [2, 1],
  ]);
  expect(seqs('0000')).toEqual([]);
  journal.close();
});

test('a session is found by the beginning of its id or of a label', () => {
  const { journal } = openJournal(directory, 'normal', 'x');
  const sessions = [new Session('s-one', 't', '{"jobId":"c4915e20-x"}', NOW), new Session('s-two', 't', '{}', NOW)];
  journal.commit({ ...recordsOf([]), sessions: new Set(sessions) });
  const ids = (id: string): string[] => journal.listSessions({ id, limit: 9 }).sessions.map((found) => found.id);
  expect([ids('s-'), ids('c4915'), ids('915'), ids('two')]).toEqual([['s-one', 's-two'], ['s-one'], [], []]);
  journal.close();
});
