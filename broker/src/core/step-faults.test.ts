import { partsQueue } from '@reelhost/protocol';
import { describe, expect, it, vi } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const FAILURE = { error: { type: 'Error', message: 'no' } };
const LONG = { timeout_ms: 80_000_000 };
const GPU = { uses: ['gpu'] };
const COORDINATING = { progress: { stage: 'parts', coordinating: true } };

function step(h: SharedHost, parent: string, name: string, options = {}, task = 'work'): string {
  return h.submit(task, { parent, step: name, ...LONG, ...options });
}

/** A running script. The pid of its executor is 1, and that of the executor of `work` is 2. */
function running(options = {}, policy = {}, declaration = {}): { h: SharedHost; script: string } {
  const h = new SharedHost({}, policy);
  h.executor('script', { max_concurrency: 1, pid: 1 }, declaration);
  h.executor('work', { pid: 2 });
  const script = h.submit('script', { ...LONG, ...options });
  expect(h.started()).toEqual([script]);
  return { h, script };
}

/** Why a program of `outer` is told to stop waiting for `id`. */
function endless(h: SharedHost, outer: string, id: string): string | undefined {
  const client = h.client({ within_job: outer });
  h.request(client, 'watch', { job_ids: [id] });
  return h.request(client, 'inspect', { what: 'job', id }).data.waiting?.endless;
}

describe('a restart that ends a parent', () => {
  it('cancels the running step of a plain Tay worker', () => {
    const h = new SharedHost({ maxInterruptions: 1 });
    h.plainWorker(['script']);
    h.executor('work');
    const script = h.submit('script');
    const inner = step(h, script, 'a');
    h.crash();
    expect([h.job(script).state, h.job(inner).state]).toEqual(['discarded', 'cancelled']);
  });

  it('keeps the resources of a step that still runs, in a borrowed broker', () => {
    const { h, script } = running({}, { resources: { gpu: 1 } }, { idempotent: false });
    const inner = step(h, script, 'a', GPU);
    h.alive.delete(1);
    h.borrow();
    expect(h.job(inner).state).toBe('cancelled');
    expect(
      h.journal
        .load()
        .holds.map(({ jobId }) => jobId)
        .sort(),
    ).toEqual([script, inner]);
  });
});

describe('an interrupted step', () => {
  it('runs again only when the programs of its dead executor are gone', () => {
    const { h, script } = running();
    const first = h.executor('tool', { pid: 3, instance_id: 'a'.repeat(32) });
    const inner = step(h, script, 'a', {}, 'tool');
    h.started();
    h.programs.add('a'.repeat(32));
    h.alive.delete(3);
    h.disconnect(first);
    h.executor('tool');
    h.pass(1_000);
    expect(h.started()).toEqual([]);
    h.programs.clear();
    h.pass(1_000);
    expect(h.started()).toEqual([inner]);
  });

  it("does not run again while its parent's executor is away", () => {
    const { h, script } = running();
    const inner = step(h, script, 'a');
    h.started();
    h.alive.delete(2);
    h.crash();
    h.executor('work');
    h.pass(1_000);
    expect([h.started(), h.job(inner).waiting.message]).toEqual([[], "its parent's executor to reconnect"]);
    h.executor('script', { pid: 1, resume: [{ ...h.runs.get(script).ids, job_id: script, state: 'running' }] });
    expect(h.started()).toEqual([inner]);
  });

  it('fails, and its waiting steps are cancelled, if it cannot borrow its resources any more', () => {
    const { h, script } = running({}, { resources: { gpu: 1, cpu: 1 } });
    const outer = step(h, script, 'outer', { uses: ['cpu'], retries: 1 });
    h.started();
    const inner = step(h, outer, 'inner', { delay_ms: 1_000 });
    h.finish(outer, 'failed', FAILURE);
    h.reload({ tasks: { script: GPU } });
    h.pass(1_000);
    expect([h.job(outer).error.type, h.job(inner).state]).toEqual(['deadlock', 'cancelled']);
  });
});

it('gives no unit twice when a coordinating step is cancelled before its part', () => {
  const { h, script } = running(GPU, { units: { gpu: ['0'] } });
  const encode = step(h, script, 'encode', GPU);
  const part = h.submit('work', { ...GPU, queue: partsQueue(encode) });
  expect(h.started()).toEqual([encode, part]);
  h.finish(encode, 'progress', COORDINATING);
  const next = step(h, script, 'next', GPU);
  h.ask('cancel', { job_id: encode });
  expect([h.started(), h.finish(part)]).toEqual([[], [next]]);
});

it("does not lend a coordinating step's unit to a second part after a restart of the broker", () => {
  const { h, script } = running({}, { units: { gpu: ['0'] } });
  const encode = step(h, script, 'encode', GPU);
  h.started();
  h.finish(encode, 'progress', COORDINATING);
  const [first] = [1, 2].map(() => h.submit('work', { ...GPU, queue: partsQueue(encode) }));
  expect(h.started()).toEqual([first]);
  h.crash();
  const resume = [encode, first].map((id) => ({ ...h.runs.get(id).ids, job_id: id, state: 'running' }));
  h.executor('work', { pid: 2, resume });
  expect(h.started()).toEqual([]);
});

describe('the end of an attempt', () => {
  it('leaves no step to restart after a crash of the host', () => {
    const { h, script } = running();
    const inner = step(h, script, 'a');
    h.started();
    h.alive.clear();
    h.crash();
    h.executor('work');
    h.pass(1_000);
    h.executor('script');
    expect(h.started()).toEqual([script]);
    expect(h.job(inner).error).toMatchObject({ type: 'cancelled', details: { interrupted: true } });
  });

  it('keeps its resources for a step that has not asked for them, also through a restart of the broker', () => {
    const { h, script } = running(GPU, { units: { gpu: ['0'] } });
    const inner = step(h, script, 'a');
    const next = h.submit('work', GPU);
    h.started();
    h.ask('cancel', { job_id: script });
    expect(h.finish(script, 'failed', FAILURE)).toEqual([]);
    h.alive.delete(1);
    h.crash();
    const { ids } = h.runs.get(inner);
    const back = h.executor('work', { pid: 2, resume: [{ ...ids, job_id: inner, state: 'running' }] });
    h.pass(60_000);
    expect(h.started()).toEqual([]);
    h.request(back, 'failed', { ...ids, ...FAILURE });
    expect(h.started()).toEqual([next]);
  });

  it("cancels a step's parts, and a retry waits for them", () => {
    const { h, script } = running();
    const encode = step(h, script, 'encode');
    const [part, waiting] = ['work', 'unserved'].map((task) => h.submit(task, { queue: partsQueue(encode) }));
    h.started();
    h.finish(script, 'failed', FAILURE);
    h.finish(encode, 'failed', FAILURE);
    expect([h.ask('retry', { job_id: script }).type, h.job(waiting).state]).toEqual(['retried', 'cancelled']);
    h.pass(1_000);
    expect(h.started()).toEqual([]);
    h.finish(part, 'failed', FAILURE);
    h.pass(200);
    expect(h.started()).toEqual([script]);
  });

  it('must be reported before a retry is accepted, because a resent cancel would end the retry', () => {
    const { h, script } = running();
    const inner = step(h, script, 'a');
    h.started();
    h.finish(inner);
    h.ask('cancel', { job_id: script });
    expect(h.ask('retry', { job_id: script }).error).toMatchObject({ reason: 'still_running' });
    h.finish(script, 'failed', FAILURE);
    expect(h.ask('retry', { job_id: script }).type).toBe('retried');
    expect(h.started()).toEqual([script]);
    h.finish(script);
    expect(h.job(script).state).toBe('completed');
  });

  it('allows a retry that waits for a stopping step', () => {
    const { h, script } = running();
    const inner = step(h, script, 'a');
    h.started();
    h.send(h.client(), 'cancel', { job_id: script, wait_ms: 1_000 });
    h.send(h.client({ within_job: script }), 'cancel', { job_id: inner, wait_ms: 5_000 });
    h.finish(script, 'failed', FAILURE);
    expect(h.ask('retry', { job_id: script }).type).toBe('retried');
    expect(h.started()).toEqual([]);
    const started = h.finish(inner, 'failed', FAILURE);
    h.pass(200);
    expect([...started, ...h.started()]).toEqual([script]);
  });

  it('is awaited through a restart of the broker, as long as its executor lists it', () => {
    const { h, script } = running();
    const inner = step(h, script, 'a');
    h.started();
    h.finish(inner);
    const { ids } = h.runs.get(script);
    h.ask('cancel', { job_id: script });
    h.crash();
    const back = h.executor('script', { pid: 1, resume: [{ ...ids, job_id: script, state: 'running' }] });
    for (let second = 0; second < 60; second++) h.pass(1_000);
    expect(h.ask('retry', { job_id: script }).error).toMatchObject({ reason: 'still_running' });
    expect(h.started()).toEqual([]);
    h.request(back, 'failed', { ...ids, ...FAILURE });
    h.ask('retry', { job_id: script });
    h.pass(200);
    expect(h.started()).toEqual([script]);
  });

  it('that left a step unfinished in a journal of 0.5.0 has that step cancelled at the next start', () => {
    const { h, script } = running();
    const inner = step(h, script, 'a', {}, 'unserved');
    h.journal.database.exec("UPDATE steps SET asked_in = 'an earlier attempt'");
    h.crash();
    expect([h.job(script).state, h.job(inner).state]).toEqual(['executing', 'cancelled']);
  });
});

it('records a step in a stopping broker, and runs it in the next', () => {
  const { h, script } = running();
  const resume = [{ ...h.runs.get(script).ids, job_id: script, state: 'running' }];
  h.drain();
  const inner = step(h, script, 'a');
  expect(h.started()).toEqual([]);
  h.crash();
  h.executor('script', { max_concurrency: 1, pid: 1, resume });
  h.executor('work');
  expect(h.started()).toEqual([inner]);
});

it('cleans up only when the step of a failed job has stopped', () => {
  const { h, script } = running();
  const cleanup = h.submit('work', { after: [script], run_if: 'always' });
  const inner = step(h, script, 'a');
  h.started();
  expect(h.finish(script, 'failed', FAILURE)).toEqual([]);
  h.finish(inner, 'failed', FAILURE);
  h.pass(200);
  expect(h.started()).toEqual([cleanup]);
});

it('does not start a job that depends on a failed step which has been replaced', () => {
  const { h, script } = running({ retries: 1 });
  const old = step(h, script, 'a');
  const later = h.submit('work', { after: [old] });
  h.started();
  h.finish(old, 'failed', FAILURE);
  h.finish(script, 'failed', FAILURE);
  h.pass(2_000);
  h.started();
  step(h, script, 'a');
  h.ask('retry', { job_id: later });
  expect(h.started()).not.toContain(later);
});

it('removes no job whose step another job needs', () => {
  const { h, script } = running();
  const inner = step(h, script, 'a');
  h.submit('unserved', { after: [inner] });
  h.started();
  h.finish(inner);
  h.finish(script);
  expect(h.ask('remove', { job_id: script }).error).toMatchObject({ reason: 'needed' });
});

it('counts the steps of a job in the journal once', () => {
  const { h, script } = running();
  const count = vi.spyOn(h.journal, 'countSteps');
  for (const name of ['a', 'b', 'c']) step(h, script, name);
  expect(count).toHaveBeenCalledTimes(1);
});

describe('a wait', () => {
  it('is endless behind a chain of claims', () => {
    const { h, script } = running(GPU, { resources: { gpu: 1, cpu: 1, disk: 1 } });
    h.submit('work', { uses: ['gpu', 'cpu'] });
    h.submit('work', { uses: ['cpu', 'disk'] });
    expect(endless(h, script, h.submit('work', { uses: ['disk'] }))).toMatch(/resources/);
  });

  it.each([true, false])('for a coordinator is not endless in a drain; its executor drains: %s', (draining) => {
    const { h, script } = running();
    const encode = h.submit('work');
    h.started();
    h.finish(encode, 'progress', COORDINATING);
    h.reload({ draining: true, executors: { work: { draining } } });
    const part = h.submit('work', { queue: partsQueue(encode) });
    expect([endless(h, script, encode), h.started()]).toEqual([undefined, draining ? [] : [part]]);
  });

  it('is not endless in a drain for the job of an open session', () => {
    const { h, script } = running();
    h.executor('op', { max_concurrency: 1 }, { sessions: 'host' });
    h.submit('op');
    h.ask('open_session', { task: 'op', session_id: 's1' });
    h.reload({ draining: true });
    expect(endless(h, script, h.submit('op', {}, { session_id: 's1' }))).toBeUndefined();
  });

  it('is not endless for a whole-host part of a coordinator', () => {
    const { h, script } = running();
    h.finish(script, 'progress', COORDINATING);
    h.submit('work');
    expect(endless(h, script, h.submit('work', { exclusive: true }))).toBeUndefined();
  });

  it('is not endless while the executors come back to a restarted broker', () => {
    const { h, script } = running();
    const resume = [{ ...h.runs.get(script).ids, job_id: script, state: 'running' }];
    h.executor('script', { runtime_id: 'second', pid: 3 });
    h.crash();
    h.executor('script', { max_concurrency: 1, pid: 1, resume });
    const inner = step(h, script, 'a', {}, 'script');
    h.pass(2_000);
    h.executor('script', { runtime_id: 'second', pid: 3 });
    expect(h.started()).toEqual([inner]);
  });

  it('ends for a step whose executor does not come back', () => {
    const { h, script } = running();
    const resume = [{ ...h.runs.get(script).ids, job_id: script, state: 'running' }];
    h.crash();
    h.executor('script', { max_concurrency: 1, pid: 1, resume });
    const inner = step(h, script, 'a', {}, 'script');
    h.pass(16_000);
    expect(h.job(inner).error.type).toBe('deadlock');
  });
});

it('keeps a loan until the innermost of its borrowers has stopped', () => {
  const { h, script } = running(GPU, { units: { gpu: ['0'] } });
  const outer = step(h, script, 'outer', GPU);
  const middle = step(h, outer, 'middle', GPU);
  const inner = step(h, middle, 'inner');
  const next = step(h, script, 'next', GPU);
  h.started();
  expect([outer, middle, inner].map((id) => h.finish(id, 'failed', FAILURE))).toEqual([[], [], [next]]);
});
