/** Retention must first remove what belongs to a job. An order without its job would let anybody run the command again. */

import { Scope } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test, vi } from 'vitest';
import { finishedJob, recordsOf } from '../../tests/journal-rows.js';
import { Session } from '../core/model/session.js';
import { retention } from '../guards/journal-guard.js';
import { Journal } from './journal.js';
import { Maintenance } from './maintenance.js';

const NOW = 1_767_225_600_000;

test('each forgotten job is reported, and stays if its files cannot be removed', () => {
  const journal = new Journal(':memory:', 'normal');
  const jobs = [finishedJob(1, NOW - 1_001), finishedJob(2, NOW - 1_000)];
  journal.commit(recordsOf(jobs));
  const limits = { maxAgeMs: 1_000, maxJobs: 10, maxBytes: 1e12 };
  const maintain = (onForgotten) =>
    new Maintenance(journal.database, limits, undefined, onForgotten).slice(NOW, () => 0);
  const kept = () => jobs.map(({ id }) => journal.findJob(id) !== null);
  const refuse = () => {
    throw new Error('read-only');
  };
  expect(() => maintain(refuse)).toThrow('read-only');
  expect(kept()).toEqual([true, true]);
  const forgotten = [];
  maintain((id, task) => forgotten.push(id, task));
  expect([forgotten, kept()]).toEqual([
    [jobs[0].id, jobs[0].definition.task],
    [false, true],
  ]);
  journal.close();
});

test.each([
  ['while the broker runs', [0, 1, 8760, 8760.9, 2, 8760], false],
  ['at a start', [0, 1, 8760, 8760.9, 2, 8760], true],
  ['at the first start', [8760, 8760.9], true],
])('a clock that is a year ahead for a moment %s removes no job', async (_, hours, restarts) => {
  const [scope, clock, journal] = [new Scope(), vi.spyOn(Date, 'now'), new Journal(':memory:', 'normal')];
  onTestFinished(() => {
    clock.mockRestore();
    journal.close();
    return scope.close();
  });
  const stateDir = await scope.tempDir();
  const job = finishedJob(1, NOW);
  journal.commit(recordsOf([job]));
  const maintenance = new Maintenance(journal.database, { maxAgeMs: 168 * 3_600_000, maxJobs: 10, maxBytes: 1e12 });
  const untimed = { slice: (now: number) => maintenance.slice(now, () => 0) };
  const start = () => retention(untimed, stateDir, new Set(), console);
  const running = start();
  const isKeptAt = (hour: number): boolean => {
    clock.mockReturnValue(NOW + Math.round(hour * 3_600_000));
    (restarts ? start() : running).run();
    return journal.findJob(job.id) !== null;
  };
  for (const hour of [...hours, 3, 166, 167, 168]) expect(isKeptAt(hour), `hour ${hour}`).toBe(true);
  expect(isKeptAt(168.01)).toBe(false);
});

const LARGE = JSON.stringify('x'.repeat(100_000));
const LARGE_RESULT = { result: LARGE, resultBytes: LARGE.length };
const WAITING = { state: 'available', completedAt: null, result: null } as const;
const twenty = (more) => Array.from({ length: 20 }, (_, n) => finishedJob(n + 2, NOW + n, more));

/** The numbers of the jobs that a limit of ten large results removes, beside a small job 1 that ended first. */
function evicted(jobs, prepare = '', owed: string[] = []): number[] {
  const journal = new Journal(':memory:', 'normal');
  onTestFinished(() => journal.close());
  const all = [finishedJob(1, NOW - 1), ...jobs];
  journal.commit({ ...recordsOf(all), sessions: new Set([new Session('s', 't', '{}', NOW)]) });
  journal.database.exec(prepare);
  const host = { owedOutcomes: new Map(owed.map((id) => [id, 1])), onEvicted: vi.fn(), onVacuumed: vi.fn() };
  const limits = { maxAgeMs: 1e9, maxJobs: 1e6, maxBytes: 1_050_000 };
  const maintenance = new Maintenance(journal.database, limits, undefined, undefined, host);
  while (maintenance.slice(NOW, () => 0));
  const gone = all.filter(({ id }) => journal.findJob(id) === null).map(({ seq }) => seq);
  expect(host.onEvicted.mock.calls.reduce((sum, [, count]) => sum + count, 0)).toBe(gone.length);
  return gone;
}

const AS_STEPS = `INSERT INTO steps SELECT (SELECT id FROM jobs WHERE seq = 99), id, id, '', '', '{}' FROM jobs WHERE seq BETWEEN 2 AND 21`;

test.each([
  ['waiting jobs', { ...WAITING, args: LARGE, argsBytes: LARGE.length }, ''],
  ['an open session', { ...LARGE_RESULT, sessionId: 's' }, ''],
  [
    'the dependencies of a waiting job',
    LARGE_RESULT,
    'INSERT INTO dependencies SELECT id, 99 FROM jobs WHERE seq BETWEEN 2 AND 21',
  ],
  ['the steps of an unfinished job', LARGE_RESULT, AS_STEPS],
])('the size of %s removes no other job', (_, more, prepare) => {
  expect(evicted([...twenty(more), finishedJob(99, NOW, WAITING)], prepare)).toEqual([]);
});

test('the size limit removes the oldest jobs, except one whose outcome is still to be sent', () => {
  const jobs = twenty(LARGE_RESULT);
  expect(evicted(jobs, '', [jobs[1].id])).toEqual([1, 2, 4, 5, 6, 7, 8, 9, 10, 11]);
});

test('the steps of a finished job count against the size limit, and so do many small jobs', () => {
  expect(evicted([...twenty(LARGE_RESULT), finishedJob(99, NOW + 99)], AS_STEPS)).toEqual([1]);
  const gone = evicted(Array.from({ length: 5000 }, (_, n) => finishedJob(n + 2, NOW)));
  expect(gone.at(-1)).toBe(gone.length);
  expect(gone.length).toBeGreaterThan(2000);
  expect(gone.length).toBeLessThan(3500);
});

test('old jobs that must stay do not make the limit of jobs remove the latest ones', () => {
  const journal = new Journal(':memory:', 'normal');
  onTestFinished(() => journal.close());
  const all = [...twenty({ sessionId: 's' }), ...[30, 31, 32].map((seq) => finishedJob(seq, NOW + seq))];
  journal.commit({ ...recordsOf(all), sessions: new Set([new Session('s', 't', '{}', NOW)]) });
  const maintenance = new Maintenance(journal.database, { maxAgeMs: 1e9, maxJobs: 2, maxBytes: 1e12 });
  while (maintenance.slice(NOW, () => 0));
  expect(all.filter(({ id }) => journal.findJob(id) === null).map(({ seq }) => seq)).toEqual([30]);
});
