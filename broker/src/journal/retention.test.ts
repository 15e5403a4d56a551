/** Retention must first remove what belongs to a job. An order without its job would let anybody run the command again. */
import { expect, test } from 'vitest';
import { finishedJob, recordsOf } from '../../tests/journal-rows.js';
import { Journal } from './journal.js';
import { Maintenance } from './maintenance.js';

const NOW = 1_767_225_600_000;

test('each forgotten job is reported, and stays if its files cannot be removed', () => {
  const journal = new Journal(':memory:', 'normal');
  const jobs = [finishedJob(1, NOW - 1_001), finishedJob(2, NOW - 1_000)];
  journal.commit(recordsOf(jobs));
  const retention = { maxAgeMs: 1_000, maxJobs: 10, maxBytes: 1e12 };
  const maintain = (onForgotten) =>
    new Maintenance(journal.database, retention, undefined, onForgotten).slice(NOW, () => 0);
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
