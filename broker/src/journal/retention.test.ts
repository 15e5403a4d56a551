/** Retention must first remove what belongs to a job. An order without its job would let anybody run the command again. */
import { Scope } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test, vi } from 'vitest';
import { finishedJob, recordsOf } from '../../tests/journal-rows.js';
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
  maintain((id) => forgotten.push(id));
  expect([forgotten, kept()]).toEqual([[jobs[0].id], [false, true]]);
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
