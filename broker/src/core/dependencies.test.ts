import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';
import { Maintenance } from '../journal/maintenance.js';

const FAILURE = { error: { type: 'KeyError', message: 'segments' } };

it('priorities and dependencies survive a restart, and are part of the definition', () => {
  const h = new SharedHost();
  const [low, first, second, high] = [-1, 0, 0, 9].map((priority) => h.submit('t', { priority }));
  const options = { submission_id: 'last', priority: 99, after: [low, high] };
  const last = h.submit('t', options);
  h.crash();
  expect(h.submit('t', { ...options, after: [high, low, low] })).toBe(last);
  expect(() => h.submit('t', { ...options, priority: 1 })).toThrow('another definition');
  h.executor('t');
  expect([h.started(), h.finish(high)]).toEqual([[high, first, second, low], []]);
  expect(h.job(last)).toMatchObject({ state: 'scheduled', waiting: { reason: 'dependency', jobs: [low] } });
  expect(h.finish(low)).toEqual([last]);
});

it('a job waits for both its delay and its dependency', () => {
  const h = new SharedHost();
  h.executor('t');
  const a = h.submit('t');
  const [soon, late] = [1000, 5000].map((delay_ms) => h.submit('t', { after: [a], delay_ms }));
  h.pass(2000);
  expect([h.started(), h.finish(a)]).toEqual([[a], [soon]]);
  h.pass(3000);
  expect(h.started()).toEqual([late]);
});

it.each([
  ['failed', { error: { ...FAILURE.error, final: true } }],
  ['succeeded', { result: { exitCode: 1, stderr: 'segments' } }],
])('a failure reported as %s ends the dependents, and a retry revives them', (type, report) => {
  const h = new SharedHost();
  h.executor('t');
  const args = { text: 'x'.repeat(5000) };
  const a = h.submit('t', { retries: 1 }, { args });
  const [b, unwanted] = [h.submit('t', { after: [a] }), h.submit('t', { after: [a] })];
  h.ask('cancel', { job_id: unwanted });
  h.started();
  h.finish(a, type, report);
  const c = h.submit('t', { after: [a, b] }, { watch: true });
  h.submit('t', { after: [a, unwanted] });
  expect(h.take(h.producer, 'job_settled').error).toMatchObject({
    type: 'dependency_failed',
    message: `it depends on job ${a}, which failed: segments`,
    details: { job_id: a },
  });
  h.crash();
  expect(h.ask('retry', { job_id: b }).error.reason).toBe('dependency_failed');
  expect(h.ask('retry', { job_id: a }).revived).toEqual([b, c]);
  expect(h.ask('retry', { job_id: a }).error.reason).toBe('not_failed');
  h.crash();
  h.executor('t');
  expect([h.started(), h.finish(a, 'failed', FAILURE)]).toEqual([[a], []]);
  h.pass(1000);
  expect([h.started(), h.finish(a), h.finish(b)]).toEqual([[a], [b], [c]]);
  expect(h.job(a)).toMatchObject({ attempt: 3, max_attempts: 3, args });
});

it('a chain can end and be revived within one turn, before and after its first commit', () => {
  const h = new SharedHost();
  const ids = Array.from({ length: 1100 }, (_, n) => (n + 1).toString(16).padStart(32, '0'));
  for (const [n, id] of ids.entries())
    h.send(h.producer, 'enqueue', { task: 't', args: {}, options: { id, after: n === 0 ? [] : [ids[n - 1]] } });
  for (let round = 0; round < 2; round++) {
    h.send(h.producer, 'cancel', { job_id: ids[0] });
    h.ask('retry', { job_id: ids[0] });
    expect(h.journal.load().jobs.map(({ id }) => id)).toEqual(ids);
    expect(h.journal.jobCounts.total()).toBe(0);
  }
});

it('a failure reaches a job once, over however many paths', () => {
  const h = new SharedHost();
  const root = h.submit('t');
  const parts = [h.submit('t', { after: [root] }), h.submit('t', { after: [root] })];
  const join = h.submit('t', { after: parts });
  h.ask('cancel', { job_id: root });
  expect(h.stats.counters.discarded).toBe(3);
  expect(h.ask('retry', { job_id: root }).revived).toEqual([...parts, join]);
});

it('retention keeps a dependency until its dependent has succeeded', () => {
  const h = new SharedHost();
  const maintenance = new Maintenance(
    h.journal.database,
    { maxAgeMs: 1, maxJobs: 0, maxBytes: 1e9 },
    h.journal.jobCounts,
  );
  h.executor('a');
  const a = h.submit('a');
  const b = h.submit('b', { after: [a] });
  h.started();
  h.finish(a, 'succeeded', { result: 7 });
  maintenance.slice(h.wall + 10, () => 0);
  h.crash();
  expect(h.ask('result', { job_id: a }).result).toBe(7);
  h.executor('b');
  h.finish(h.started()[0]);
  maintenance.slice(h.wall + 10, () => 0);
  expect(h.journal.jobCounts.total()).toBe(0);
  expect(() => h.submit('b', { after: [b] })).toThrow('no longer kept');
});

it('jobs of sessions and jobs with secrets are never retried', () => {
  const h = new SharedHost();
  h.ask('open_session', { session_id: 's', task: 't' });
  const jobs = [h.submit('t', {}, { session_id: 's' }), h.submit('t', {}, { secrets: { key: 'k' } })];
  expect(() => h.submit('t', { after: [jobs[0]] })).toThrow('belongs to a session');
  for (const job_id of jobs) h.ask('cancel', { job_id });
  expect(jobs.map((job_id) => h.ask('retry', { job_id }).error.reason)).toEqual(['session', 'secrets']);
});
