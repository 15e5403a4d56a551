import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const LIMITED = { timeout_ms: 5_000, stop_ms: 40_000 };
const GPU = { uses: ['gpu'] };

function running(rules: object, timeoutMs = 600_000) {
  const h = new SharedHost({}, { resources: { gpu: 1 }, executors: { model: rules } });
  const model = h.executor('model', { max_concurrency: 1, pid: 7 });
  h.executor('other');
  const id = h.submit('model', { timeout_ms: timeoutMs, retries: 0 });
  expect(h.started()).toEqual([id]);
  const stuck = () => h.ask('inspect', { what: 'stats' }).data.stuck_work;
  return { h, model, id, ids: h.runs.get(id).ids, stuck };
}
type Running = ReturnType<typeof running>;

describe("an executor's timeout", () => {
  it.each([
    [600_000, 5_000, 'timed out after 5 s; that is the timeout_sec of executor model'],
    [2_000, 2_000, 'timed out after 2 s; submit it with a longer timeout'],
  ])('limits a job with its own timeout of %i ms to %i ms', (own, effective, message) => {
    const { h, model, id, stuck } = running(LIMITED, own);
    h.pass(effective - 1);
    expect(h.has(model, 'cancel_execution')).toBe(false);
    h.pass(1);
    h.finish(id, 'failed', { error: { type: 'timeout' } });
    expect(h.job(id).error).toMatchObject({ type: 'timeout', message });
    h.pass(600_000);
    expect(stuck()).toBeUndefined();
  });

  it.each<[string, (run: Running) => unknown]>([
    ['ignores its timeout', () => undefined],
    ['ignores a cancel', ({ h, id }) => h.ask('cancel', { job_id: id })],
    ['goes on after its outcome', ({ h, id }) => h.finish(id, 'succeeded', { working: true })],
    ['outlasts a reload', ({ h }) => h.reload({ executors: { model: GPU } })],
    ['blocks its process through a restart of the broker', ({ h }) => h.crash(0)],
    [
      'was cancelled before a restart of the broker',
      ({ h, id, ids }) => {
        h.ask('cancel', { job_id: id });
        h.crash(0);
        h.executor('model', { pid: 7, resume: [{ ...ids, job_id: id, state: 'running' }] });
      },
    ],
  ])('makes work overdue that %s, until its process is dead', (_, happen) => {
    const run = running(LIMITED);
    const { h, id, stuck } = run;
    happen(run);
    h.pass(44_000);
    expect(stuck()).toBeUndefined();
    h.pass(1_000);
    expect(stuck()).toMatchObject([{ job_id: id, executor: 'model', overdue: true }]);
    h.alive.delete(7);
    expect(stuck()).toBeUndefined();
  });

  it.each([
    [LIMITED, [5_000, true]],
    [{}, [600_000, undefined]],
  ])('reaches the executor only if it is set: %j', (rules, told) => {
    const h = new SharedHost({}, { executors: { model: rules } });
    const model = h.executor('model');
    h.submit('model', { timeout_ms: 600_000 });
    const { timeout_ms, timeout_enforced } = h.take(model, 'execute');
    expect([timeout_ms, timeout_enforced]).toEqual(told);
  });

  it.each(['report', 'death'])("is the job's error after a broker restart, with the %s noticed first", (first) => {
    const { h, id, stuck } = running({ ...LIMITED, max_silence_ms: 600_000 });
    h.crash(0);
    h.pass(45_000);
    expect(stuck()).toMatchObject([{ overdue: true, detached: false }]);
    h.alive.delete(7);
    if (first === 'death') h.pass(1_000);
    h.ask('executor_exited', { name: 'model', reason: 'was killed by SIGKILL' });
    expect(h.job(id)).toMatchObject({ state: 'discarded', error: { type: 'timeout' } });
  });

  it('lets an executor deliver what it has finished while the broker was down', () => {
    const { h, id, ids, stuck } = running(LIMITED);
    h.crash(100_000);
    h.pass(14_000);
    expect(stuck()).toBeUndefined();
    const model = h.executor('model', { pid: 7, resume: [{ ...ids, job_id: id, state: 'finished' }] });
    expect(stuck()).toBeUndefined();
    h.send(model, 'succeeded', { ...ids, result: 1 });
    expect(h.job(id).state).toBe('completed');
  });

  it.each([
    ['finished', 'declined', 'its own words'],
    ['finished', 'timeout', 'timeout_sec of executor model'],
    ['running', 'aborted', 'timeout_sec of executor model'],
  ])('gives a job that returns as %s and fails as %s an error with %j', (state, type, words) => {
    const { h, id, ids } = running(LIMITED);
    h.crash(100_000);
    const model = h.executor('model', { pid: 7, resume: [{ ...ids, job_id: id, state }] });
    h.pass(100);
    h.send(model, 'failed', { ...ids, error: { type, message: 'its own words' } });
    expect(h.job(id).error.message).toContain(words);
  });

  it.each([
    ['has ended', undefined],
    ['still runs', 1],
    ['blocks its process', 1],
  ])('waits for the executor before it blames a thread that %s after a restart of the broker', (what, count) => {
    const { h, id, ids, stuck } = running(LIMITED);
    h.finish(id, 'succeeded', { working: true });
    h.crash(100_000);
    h.pass(14_000);
    expect(stuck()).toBeUndefined();
    const resume = [{ ...ids, job_id: id, state: what === 'has ended' ? 'finished' : 'running' }];
    if (what === 'blocks its process') h.pass(15_000);
    else h.executor('model', { pid: 7, resume });
    expect(stuck()?.length).toBe(count);
  });

  it('ends a job that is overdue when its blocked executor has had its time to reconnect', () => {
    const { h, id, stuck } = running(LIMITED);
    h.crash(100_000);
    h.pass(15_000);
    expect(h.job(id)).toMatchObject({ state: 'discarded', error: { type: 'timeout' } });
    expect(stuck()).toMatchObject([{ overdue: true }]);
  });

  it('does not blame a job for the time in which its host was down', () => {
    const { h, id } = running(LIMITED);
    h.alive.delete(7);
    h.crash(100_000);
    h.pass(1_000);
    expect(h.job(id).state).toBe('available');
  });

  it('does not count held time, unless the job has ended', () => {
    const { h, model, id, ids, stuck } = running(LIMITED);
    h.send(model, 'progress', { ...ids, progress: { stage: 'paused', held: true } });
    h.pass(100_000);
    expect(stuck()).toBeUndefined();
    h.ask('cancel', { job_id: id });
    h.pass(45_000);
    expect(stuck()).toMatchObject([{ overdue: true }]);
  });
});

describe('without a limit, work that is stopping', () => {
  it.each([
    ['its slot', {}, 'model', {}],
    ['its GPU', GPU, 'other', GPU],
    ['the host', {}, 'other', { exclusive: true }],
  ])('blocks a job that waits for %s, from a minute on until it ends', (_, rules, task, options) => {
    const { h, id, stuck } = running(rules);
    const next = h.submit(task, options);
    h.pass(100_000);
    h.ask('cancel', { job_id: id });
    h.pass(59_000);
    expect(stuck()).toBeUndefined();
    h.pass(1_000);
    expect(stuck()).toMatchObject([{ job_id: id, overdue: false, blocking: true }]);
    expect(h.finish(id)).toEqual([next]);
    expect(stuck()).toBeUndefined();
  });

  it('blocks no job that waits for something else', () => {
    const { h, id, stuck } = running(GPU);
    h.ask('cancel', { job_id: id });
    h.submit('unserved');
    h.submit('model', { delay_ms: 600_000 });
    for (let job = 0; job < 9; job++) h.submit('other', { timeout_ms: 600_000 });
    h.pass(100_000);
    expect(stuck()).toBeUndefined();
  });
});
