import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const LONG = { timeout_ms: 600_000 };
const GPU = { ...LONG, uses: ['gpu'] };
const RESULT = { result: 'fallback', working: true };
const ERROR = { error: { type: 'slow' }, working: true };

/** Executor `a` runs `job`, which is an op if it has a session. */
function running(options: Record<string, unknown>, slots = 8, session?: { session_id: string }) {
  const h = new SharedHost({ queues: { single: 1 } }, { resources: { gpu: 1 } });
  const hello = { pid: 7, max_concurrency: slots };
  h.executor('a', hello);
  h.executor('b');
  if (session) h.ask('open_session', { ...session, task: 'a' });
  const job = h.submit('a', options, session);
  expect(h.started()).toEqual([job]);
  const restart = (state = 'running'): number => {
    const { ids } = h.runs.get(job);
    h.crash();
    h.executor('b');
    const connection = h.executor('a', { ...hello, resume: [{ ...ids, job_id: job, state }] });
    h.runs.set(job, { connection, ids });
    return connection;
  };
  return { h, job, restart };
}

describe.each([false, true])('a report with working (the broker crashes: %s)', (crashes) => {
  it.each([
    ['resources', GPU, 'b'],
    ['slot', LONG, 'a'],
  ])('ends the job, and keeps its %s until it is repeated without the field', (_, options, task) => {
    const { h, job, restart } = running(options, 1);
    const [next, dependent] = [h.submit(task, options), h.submit('b', { after: [job] })];
    expect([h.finish(job, 'succeeded', RESULT), h.finish(dependent)]).toEqual([[dependent], []]);
    if (crashes) restart();
    h.pass(700_000);
    expect(h.has(h.runs.get(job).connection, 'cancel_execution')).toBe(false);
    expect([h.finish(job, 'succeeded', RESULT), h.finish(job)]).toEqual([[], [next]]);
    expect([h.ask('result', { job_id: job }).result, h.journal.load().holds]).toEqual(['fallback', []]);
  });

  it('lets a session go on and close', () => {
    const session = { session_id: 's1' };
    const { h, job, restart } = running(GPU, 8, session);
    const waiter = h.submit('b', GPU);
    h.finish(job, 'succeeded', RESULT);
    if (crashes) restart();
    const op = h.submit('a', {}, session);
    expect([h.started(), h.finish(op)]).toEqual([[op], []]);
    expect(h.ask('close_session', session)).toMatchObject({ stopped: true });
    expect([h.started(), h.finish(job)]).toEqual([[], [waiter]]);
  });

  it.each(['the work ends', '30 s are over'])('delays a cleanup and a full queue until %s', (end) => {
    const { h, job, restart } = running({ ...LONG, queue: 'single' });
    const followers = [h.submit('b', { queue: 'single' }), h.submit('b', { after: [job], run_if: 'always' })];
    expect(h.finish(job, 'failed', ERROR)).toEqual([]);
    if (crashes) restart();
    h.pass(29_000);
    expect(h.started()).toEqual([]);
    const early = end === 'the work ends' ? h.finish(job) : [];
    h.pass(end === 'the work ends' ? 500 : 2_000);
    expect([...early, ...h.started()].sort()).toEqual(followers.sort());
  });

  it('allows a retry, which waits for the work for at most 30 s', () => {
    const { h, job, restart } = running(LONG);
    h.finish(job, 'failed', ERROR);
    expect(h.ask('retry', { job_id: job }).type).toBe('retried');
    if (crashes) restart();
    h.pass(29_000);
    expect(h.started()).toEqual([]);
    h.pass(2_000);
    expect(h.started()).toEqual([job]);
  });

  it.each(['cleanup', 'next attempt'])("delays the %s of a step's parent for at most 30 s too", (what) => {
    const { h, job: script } = running(LONG);
    h.executor('c', { pid: 8 });
    const step = h.submit('c', { ...GPU, parent: script, step: 'infer' });
    expect(h.started()).toEqual([step]);
    const rival = h.submit('b', GPU);
    const next = what === 'cleanup' ? h.submit('b', { after: [script], run_if: 'always' }) : script;
    h.finish(step, 'succeeded', RESULT);
    expect(h.finish(script, 'failed', { error: ERROR.error })).toEqual([]);
    if (next === script) h.ask('retry', { job_id: script });
    if (crashes) {
      h.crash();
      h.executor('a', { pid: 7 });
      h.executor('b');
    }
    h.pass(29_000);
    expect(h.started()).toEqual([]);
    h.pass(2_000);
    expect([h.started(), h.job(rival).waiting.resources]).toEqual([[next], ['gpu']]);
  });

  it.each(['removed', 'cancelled', 'reported with too large an error'])('keeps the GPU of a job that is %s', (what) => {
    const { h, job, restart } = running(GPU);
    const next = h.submit('b', GPU);
    if (what === 'cancelled') h.ask('cancel', { job_id: job });
    const error = { type: 'slow', message: 'x'.repeat(what.includes('large') ? 70_000 : 1) };
    expect(h.finish(job, 'failed', { error, working: true })).toEqual([]);
    if (what === 'removed') expect(h.ask('remove', { job_id: job }).type).toBe('removed');
    if (crashes) restart();
    expect([h.started(), h.finish(job)]).toEqual([[], [next]]);
  });
});

it.each(['has ended', 'has died'])('frees the GPU of work that %s while the broker was down', (what) => {
  const { h, job, restart } = running(GPU);
  const next = h.submit('b', GPU);
  h.finish(job, 'succeeded', RESULT);
  if (what === 'has ended') restart('finished');
  else {
    h.alive.delete(7);
    h.crash();
    h.executor('b');
  }
  expect([h.started(), h.job(job).state]).toEqual([[next], 'completed']);
});

it('keeps a final error that arrives just after the timeout', () => {
  const { h, job } = running({ timeout_ms: 1_000, retries: 2 });
  h.pass(1_500);
  h.finish(job, 'failed', { error: { type: 'slow', final: true }, working: true });
  expect(h.job(job)).toMatchObject({ state: 'discarded', error: { type: 'slow' } });
});
