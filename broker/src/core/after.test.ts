import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';
import { Maintenance } from '../journal/maintenance.js';

const FAILURE = { error: { type: 'KeyError', message: 'segments' } };
const SKIPPED = { state: 'completed', skipped: true, attempt: 0 };

it('results come in the order of after, whole or not at all, after a restart and retention too', () => {
  const h = new SharedHost();
  h.executor('a');
  const results = [{ n: 1 }, 'x'.repeat(200_000), { exitCode: 2 }];
  const after = results.map((_, at) => h.submit('a', { id: String(9 - at).repeat(32) }));
  h.submit('b', { after, run_if: 'always' });
  h.started();
  for (const [at, result] of results.entries()) h.finish(after[at], 'succeeded', { result });
  new Maintenance(h.journal.database, { maxAgeMs: 1, maxJobs: 0, maxBytes: 1 }, h.journal.jobCounts).slice(
    h.wall + 9,
    () => 0,
  );
  h.crash();
  expect(h.take(h.executor('b', { after_results: true }), 'execute').after).toEqual([
    { job_id: after[0], state: 'completed', failed: false, result_json: '{"n":1}' },
    { job_id: after[1], state: 'completed', failed: false },
    { job_id: after[2], state: 'completed', failed: true, result_json: '{"exitCode":2}' },
  ]);
  expect(h.ask('result', { job_id: after[1] }).result).toBe(results[1]);
});

it("only an executor that asks for them gets the dependencies' results, and only as many as fit a frame", () => {
  const h = new SharedHost({ extensionMaxFrameBytes: 65_536, extensionMaxArgsBytes: 61_440 });
  h.executor('a', { max_concurrency: 64 });
  const after = Array.from({ length: 10 }, () => h.submit('a'));
  h.started();
  for (const id of after) h.finish(id, 'succeeded', { result: '語'.repeat(5_000) });
  for (const task of ['old', 'new']) h.submit(task, { after });
  expect(h.take(h.executor('old'), 'execute').after).toBeUndefined();
  const order = h.take(h.executor('new', { after_results: true }), 'execute');
  expect(Buffer.byteLength(JSON.stringify(order))).toBeLessThan(65_536);
  expect(order.after.map(({ result_json }) => result_json?.length).slice(2, 4)).toEqual([5_002, undefined]);
  expect(() => h.submit('new', { after }, { args: { a: 'x'.repeat(61_000) } })).toThrow('so many dependencies');
});

it('a cleanup waits for all dependencies and their retries, and sees why they failed', () => {
  const h = new SharedHost();
  h.executor('t');
  const [flaky, slow] = [h.submit('t', { retries: 1 }), h.submit('t')];
  const next = h.submit('t', { after: [flaky] });
  const worker = h.executor('clean', { after_results: true });
  h.submit('clean', { after: [next, slow], run_if: 'failure' });
  h.started();
  h.finish(flaky, 'failed', FAILURE);
  h.pass(2000);
  expect([h.started(), h.finish(flaky, 'failed', FAILURE)]).toEqual([[flaky], []]);
  h.request(h.runs.get(slow).connection, 'succeeded', h.runs.get(slow).ids);
  expect(h.take(worker, 'execute').after).toMatchObject([
    { state: 'discarded', failed: true, error: { type: 'dependency_failed' } },
    { state: 'completed', failed: false },
  ]);
  expect(h.ask('retry', { job_id: flaky }).error.reason).toBe('still_running');
});

it('a cleanup starts only when cancelled work before it has stopped', () => {
  const h = new SharedHost();
  h.executor('t');
  const first = h.submit('t');
  const cleanup = h.submit('t', { after: [h.submit('t', { after: [first] })], run_if: 'always' });
  h.started();
  h.ask('cancel', { job_id: first });
  h.pass(1000);
  expect([h.started(), h.job(cleanup).waiting.message]).toEqual([[], `job ${first}, which is still stopping`]);
  h.finish(first, 'failed', FAILURE);
  h.pass(200);
  expect(h.started()).toEqual([cleanup]);
});

it('after a success, a job for a failure is skipped with the chain behind it, of any length', () => {
  const h = new SharedHost();
  h.executor('t');
  const first = h.submit('t');
  const ids = Array.from({ length: 3000 }, (_, n) => n.toString(16).padStart(8, '0').padEnd(32, 'f'));
  for (const [n, id] of ids.entries()) {
    const options = n === 0 ? { id, after: [first], run_if: 'failure' } : { id, after: [ids[n - 1]] };
    h.send(h.producer, 'enqueue', { task: 't', args: {}, options });
  }
  const always = h.submit('t', { after: [ids.at(-1)], run_if: 'always' });
  expect([h.started(), h.finish(first)]).toEqual([[first], [always]]);
  h.crash();
  const late = [h.submit('t', { after: [first], run_if: 'failure' }), h.submit('t', { after: [ids[0]] })];
  for (const id of [ids.at(-1), ...late]) expect(h.job(id)).toMatchObject(SKIPPED);
});

it.each([false, true])('a cleanup that has not run waits for the retry of its dependency (restart: %s)', (restarts) => {
  const h = new SharedHost();
  const first = h.submit('t');
  const [always, failure] = ['always', 'failure'].map((run_if) => h.submit('clean', { after: [first], run_if }));
  h.ask('cancel', { job_id: first });
  h.ask('retry', { job_id: first });
  if (restarts) h.crash();
  h.executor('clean');
  h.executor('t');
  expect([h.started(), h.finish(first), h.job(failure)]).toMatchObject([[first], [always], SKIPPED]);
});

it('run_if is part of the definition, also for a stored job without it', () => {
  const h = new SharedHost();
  const options = { submission_id: 'c', after: [h.submit('t')] };
  const id = h.submit('t', options);
  h.crash();
  expect(h.submit('t', { ...options, run_if: 'success' })).toBe(id);
  expect(() => h.submit('t', { ...options, run_if: 'always' })).toThrow('another definition');
});

it('a job has the retries of its task, unless it names its own', () => {
  const h = new SharedHost({}, { tasks: { t: { retries: 2 } } });
  const attempts = (id) => h.job(id).max_attempts;
  const named = h.submit('t', { submission_id: 'same' });
  expect([named, h.submit('t', { retries: 0 }), h.submit('t', { retries: 5 }), h.submit('u')].map(attempts)).toEqual([
    3, 1, 6, 1,
  ]);
  h.reload({ tasks: { t: { retries: 4 } } });
  h.crash();
  expect(attempts(h.submit('t', { submission_id: 'same' }))).toBe(3);
  const lastFiring = () => {
    h.pass(1000);
    return attempts(h.ask('inspect', { what: 'schedules' }).data[0].last_job_id);
  };
  const schedule = { task: 't', every: { seconds: 1 }, overlap: 'allow', declaration_id: 's' };
  h.ask('schedule', schedule);
  expect(lastFiring()).toBe(5);
  h.ask('schedule', { ...schedule, options: { retries: 0 } });
  expect(lastFiring()).toBe(1);
});
