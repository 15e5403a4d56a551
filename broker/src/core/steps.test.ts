import { partsQueue } from '@reelhost/protocol';
import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';
import { Maintenance } from '../journal/maintenance.js';

const FAILURE = { error: { type: 'Error', message: 'no' } };

class Host extends SharedHost {
  ofStep(parent, step, options = {}, args = {}, task = 'work') {
    return this.ask('enqueue', { task, args, options: { parent, step, ...options } });
  }

  step(parent, step, options = {}, args = {}, task = 'work') {
    const reply = this.ofStep(parent, step, options, args, task);
    expect(reply.error).toBeUndefined();
    return reply.job_id;
  }

  /** Fails the job's attempt and starts the next. */
  again(id, ...runningSteps) {
    for (const each of [id, ...runningSteps]) this.finish(each, 'failed', FAILURE);
    this.pass(80_000);
    expect(this.started()).toContain(id);
  }

  /** A client inside of `outer` that waits for `id`. Returns a function that asks whether that is endless. */
  waitIn(outer, id) {
    const client = this.client({ within_job: outer });
    this.request(client, 'watch', { job_ids: [id] });
    return () => this.request(client, 'inspect', { what: 'job', id }).data.waiting?.endless;
  }
}

function running(options = {}, policy = {}, settings = {}, slots = 1) {
  const h = new Host(settings, policy);
  h.executor('script', { max_concurrency: slots });
  h.executor('work');
  const script = h.submit('script', { retries: 9, timeout_ms: 80_000_000, ...options });
  expect(h.started()).toEqual([script]);
  return { h, script };
}

const LONG = { timeout_ms: 80_000_000 };

describe('the record of a step', () => {
  it('replays a success, and repeats an unfinished step, and a failure with other arguments', () => {
    const { h, script } = running();
    const [done, runs, failed] = ['done', 'runs', 'failed'].map((name) => h.step(script, name, LONG));
    expect(h.started()).toEqual([done, runs, failed]);
    h.finish(done, 'succeeded', { result: 7 });
    h.finish(failed, 'failed', FAILURE);
    h.again(script, runs);
    expect(h.step(script, 'done')).toBe(done);
    const repeated = h.step(script, 'runs');
    const second = h.step(script, 'failed', {}, { fixed: true });
    expect(h.started()).toEqual([repeated, second]);
    expect(h.ask('result', { job_id: done }).result).toBe(7);
    expect(h.ask('inspect', { what: 'steps', id: script }).data).toMatchObject([
      { id: done, step: 'done', parent: script, state: 'completed' },
      { id: repeated },
      { id: second, step_path: ['failed'], queue: partsQueue(script) },
    ]);
    expect(h.job(script).steps.map(({ id }) => id)).toEqual([repeated, second]);
  });

  it.each([
    ['arguments', {}, { a: 2 }, 'work'],
    ['a fingerprint', { fingerprint: 'x' }, {}, 'work'],
    ['a task', {}, {}, 'script'],
  ])('refuses a finished step with other %s', (_, options, args, task) => {
    const { h, script } = running();
    const step = h.step(script, 'a');
    h.started();
    h.finish(step);
    h.again(script);
    expect(h.ofStep(script, 'a', options, args, task).error).toMatchObject({
      code: 'step_rejected',
      reason: 'changed',
    });
  });

  it('distinguishes a resent request from a second use of the name, also after a restart', () => {
    const { h, script } = running();
    const step = h.step(script, 'a', { submission_id: 'first' });
    h.started();
    h.finish(step);
    h.again(script);
    expect(h.step(script, 'a', { submission_id: 'second' })).toBe(step);
    h.crash();
    expect(h.step(script, 'a', { submission_id: 'second' })).toBe(step);
    expect(h.ofStep(script, 'a', { submission_id: 'third' }).error).toMatchObject({ reason: 'duplicate' });
  });

  it('is asked for again only when its earlier job has stopped', () => {
    const { h, script } = running();
    const old = h.step(script, 'a', LONG);
    h.started();
    h.finish(script, 'failed', FAILURE);
    h.pass(80_000);
    expect(h.job(script).waiting.message).toBe('its last attempt, which is still stopping');
    expect(h.started()).toEqual([]);
    expect(h.has(h.runs.get(old).connection, 'cancel_execution')).toBe(true);
    h.finish(old, 'failed', FAILURE);
    h.pass(200);
    expect(h.started()).toEqual([script]);
  });

  it('keeps the nested steps of a step that runs again', () => {
    const { h, script } = running();
    const outer = h.step(script, 'outer');
    h.started();
    const inner = h.step(outer, 'inner');
    h.started();
    h.finish(inner);
    h.finish(outer, 'failed', FAILURE);
    h.again(script);
    const second = h.step(script, 'outer');
    expect(h.started()).toEqual([second]);
    expect(h.step(second, 'inner')).toBe(inner);
    expect(h.step(script, 'inner')).not.toBe(inner);
  });

  it('refuses too many, too deep, those of a waiting job and those of another user', () => {
    const { h, script } = running({}, {}, { maxSteps: 2, maxStepDepth: 1 });
    const first = h.step(script, 'a');
    h.started();
    expect(h.ofStep(first, 'deep').error).toMatchObject({ reason: 'limit' });
    h.step(script, 'b');
    expect(h.ofStep(script, 'c').error).toMatchObject({ reason: 'limit' });
    expect(h.ofStep(h.submit('script'), 'a').error).toMatchObject({ reason: 'parent' });
    const request = { task: 'work', args: {}, options: { parent: script, step: 'a' } };
    expect(h.request(h.client({ isForeign: true }), 'enqueue', request).error).toMatchObject({ reason: 'owner_only' });
  });
});

describe('a job with steps', () => {
  it('is cancelled with its nested steps, and has stopped only when they have', () => {
    const { h, script } = running();
    const outer = h.step(script, 'outer');
    h.started();
    const inner = h.step(outer, 'inner');
    const cleanup = h.submit('work', { after: [script], run_if: 'always' });
    h.started();
    const client = h.client();
    h.send(client, 'cancel', { job_id: script, wait_ms: 5_000 });
    expect([h.finish(script, 'failed', FAILURE), h.finish(outer, 'failed', FAILURE)]).toEqual([[], []]);
    expect(h.job(script)).toMatchObject({ state: 'cancelled', stopping: true });
    expect(h.ask('remove', { job_id: script }).error).toMatchObject({ reason: 'still_running' });
    expect(h.has(client, 'cancelled')).toBe(false);
    h.finish(inner, 'failed', FAILURE);
    expect(h.take(client, 'cancelled').stopped).toBe(true);
    h.pass(200);
    expect([h.job(inner).state, h.started()]).toEqual(['cancelled', [cleanup]]);
  });

  it('times out with its steps', () => {
    const { h, script } = running({ timeout_ms: 1_000 });
    const step = h.step(script, 'a');
    h.pass(1_000);
    expect(h.job(step).state).toBe('cancelled');
    expect(h.ofStep(script, 'b').error).toMatchObject({ reason: 'parent' });
  });

  it('fails if it ends before its step, unless only an earlier attempt requested that step', () => {
    const { h, script } = running();
    const step = h.step(script, 'a', LONG);
    h.started();
    h.finish(script);
    expect([h.job(script).error.type, h.job(step).state]).toEqual(['step_unfinished', 'cancelled']);
    h.finish(step, 'failed', FAILURE);
    h.ask('retry', { job_id: script });
    h.started();
    const unwanted = h.step(script, 'b', LONG);
    h.started();
    h.again(script, unwanted);
    h.finish(script);
    expect([h.job(script).state, h.job(unwanted).state]).toEqual(['completed', 'cancelled']);
  });

  it('passes its priority on to its steps, and keeps its name', () => {
    const { h, script } = running({ priority: 3, name: 'talk.mov' });
    const step = h.step(script, 'a', {}, {}, 'unserved');
    expect(h.job(step).priority).toBe(3);
    h.ask('set_priority', { job_id: script, priority: 8 });
    h.crash();
    expect([h.job(script), h.job(step)]).toMatchObject([
      { priority: 8, name: 'talk.mov', steps: [{ id: step, waiting: { reason: 'executor' } }] },
      { priority: 8, root: script },
    ]);
    expect(h.ask('set_priority', { job_id: step, priority: 1 }).error).toMatchObject({ reason: 'step' });
  });

  it('is listed by `with_steps` once it has a step', () => {
    const { h, script } = running();
    const among = (...ids) => h.ask('inspect', { what: 'with_steps', job_ids: ids });
    expect(among(script).data).toEqual([]);
    const step = h.step(script, 'a');
    expect(among('f'.repeat(32), step, script).data).toEqual([script]);
    expect(() => among('short')).toThrow(/job_ids must be/);
  });

  it('keeps its steps and their output as long as itself', () => {
    const { h, script } = running();
    const step = h.step(script, 'a');
    h.started();
    h.finish(step);
    const retain = () =>
      new Maintenance(h.journal.database, { maxAgeMs: 1, maxJobs: 0, maxBytes: 1e9 }).slice(h.wall + 9, () => 0);
    retain();
    expect(h.journal.findJob(step)).toMatchObject({ state: 'completed' });
    expect(h.journal.mayBeReplayed(step)).toBe(true);
    h.finish(script);
    expect(h.journal.mayBeReplayed(step)).toBe(false);
    h.ask('remove', { job_id: script });
    expect(h.journal.findJob(step)).toBe('expired');
    retain();
    expect([h.journal.findJob(step), h.journal.countSteps(script)]).toEqual([null, 0]);
  });

  it('goes on during a drain and a pause, but not while it is suspended', () => {
    const { h, script } = running();
    h.paused = true;
    h.reload({ draining: true });
    h.submit('work');
    const first = h.step(script, 'a');
    expect(h.started()).toEqual([first]);
    h.finish(script, 'progress', { progress: { stage: 'paused', held: true } });
    const second = h.step(script, 'b');
    expect(h.started()).toEqual([]);
    expect(h.finish(script, 'progress', { progress: { stage: 'sh' } })).toEqual([second]);
  });

  it('waits for the successor of an executor that drains, unless that executor waits for steps', () => {
    const { h, script } = running({}, {}, {}, 2);
    h.reload({ executors: { script: { draining: true }, work: { draining: true } } });
    const elsewhere = h.step(script, 'a');
    const beside = h.step(script, 'b', {}, {}, 'script');
    expect(h.started()).toEqual([beside]);
    h.reload({ executors: { script: { draining: true }, work: {} } });
    expect(h.started()).toEqual([elsewhere]);
  });

  it('names the missing executor of a step during a pause', () => {
    const { h, script } = running();
    h.paused = true;
    h.reload({});
    expect(h.job(h.step(script, 'a', {}, {}, 'unserved')).waiting.reason).toBe('executor');
  });

  it.each([true, false])('repeats an interrupted step only if its parent is idempotent: %s', (idempotent) => {
    const h = new Host({}, {});
    h.executor('script', {}, { idempotent });
    h.executor('work', {}, { idempotent: false });
    const script = h.submit('script');
    h.started();
    const step = h.step(script, 'a');
    h.started();
    h.finish(step, 'interrupted');
    expect(h.job(step).state === 'discarded').toBe(!idempotent);
  });
});

describe('resources', () => {
  const GPU = { uses: ['gpu'] };

  it("lends the parent's units to one step at a time, and counts them once", () => {
    const { h, script } = running({ uses: { gpu: 2 } }, { units: { gpu: ['0', '1', '2'] } });
    const [a, b, c] = ['a', 'b', 'c'].map((name) => h.step(script, name, GPU));
    const [other, late] = [h.submit('work', GPU), h.submit('work', GPU)];
    expect(h.started()).toEqual([a, b, other]);
    expect([a, b, other].map((id) => h.job(id).units.gpu)).toEqual([['0'], ['1'], ['2']]);
    expect(h.ask('inspect', { what: 'resources' }).data.resources[0].used).toBe(3);
    expect(h.finish(b)).toEqual([c]);
    expect(h.job(c).units.gpu).toEqual(['1']);
    h.finish(a);
    expect([h.finish(script, 'failed', FAILURE), h.finish(c, 'failed', FAILURE)]).toEqual([[], [late]]);
    expect(h.job(late).units.gpu).toEqual(['0']);
  });

  it('refuses at once a step that needs what its parent does not hold', () => {
    const { h, script } = running(GPU, { resources: { gpu: 1, cpu: 1 }, executors: { work: { uses: ['cpu'] } } });
    expect(h.job(h.step(script, 'a')).error).toMatchObject({
      type: 'deadlock',
      message: expect.stringContaining('step "a" needs cpu=1, but its job holds only gpu=1'),
    });
  });

  it('lends to the parts of a step, also during a drain', () => {
    const { h, script } = running(GPU, { resources: { gpu: 1 } });
    const encode = h.step(script, 'encode', GPU);
    h.started();
    h.reload({ draining: true });
    h.finish(encode, 'progress', { progress: { stage: 'parts', coordinating: true } });
    const [a, b] = [1, 2].map(() => h.submit('work', { ...GPU, queue: partsQueue(encode) }));
    expect([h.started(), h.finish(a)]).toEqual([[a], [b]]);
  });

  it('runs steps past a whole-host job that waits for their parent, and within one', () => {
    const { h, script } = running({}, {}, {}, 2);
    const whole = h.submit('script', { exclusive: true, priority: 9 });
    const step = h.step(script, 'a');
    expect([h.started(), h.finish(step), h.finish(script)]).toEqual([[step], [], [whole]]);
    const inner = h.step(whole, 'a');
    expect(h.started()).toEqual([inner]);
  });

  it('runs the whole-host steps of two jobs one after the other', () => {
    const { h, script } = running({}, {}, {}, 2);
    const other = h.submit('script');
    h.started();
    const a = h.step(script, 'a', { exclusive: true });
    expect(h.started()).toEqual([]);
    const b = h.step(other, 'a', { exclusive: true });
    expect([h.started(), h.finish(a), h.finish(script)]).toEqual([[a], [], [b]]);
  });
});

describe('a deadlock', () => {
  it('fails one step of a cycle, and not a step that only waits behind the cycle', () => {
    const { h, script } = running();
    h.executor('second', { max_concurrency: 1 });
    const [second, behind] = [h.submit('second'), h.submit('work')];
    h.started();
    const a = h.step(script, 'a', {}, {}, 'second');
    h.pass(1_000);
    expect(h.job(a).state).toBe('available');
    const b = h.step(second, 'b', {}, {}, 'script');
    const c = h.step(behind, 'c', {}, {}, 'script');
    h.pass(1_000);
    expect([a, b, c].map((id) => h.job(id).error?.type)).toEqual([undefined, 'deadlock', undefined]);
    expect(h.job(b).error.message).toContain('all slots of executor script');
    expect(h.finish(second, 'failed', FAILURE)).toEqual([a]);
  });

  it.each([
    ['its slot', {}, (h) => h.submit('script'), /all slots/],
    ['its resource', { uses: ['gpu'] }, (h) => h.submit('work', { uses: ['gpu'] }), /resources/],
    ['the host', {}, (h) => h.submit('work', { exclusive: true }), /whole host/],
    ['a job behind a claim', {}, (h) => h.submit('work', { exclusive: true }) && h.submit('work'), /whole host/],
    ['its dependent', {}, (h, script) => h.submit('work', { after: [script] }), /cannot end before/],
    ['itself', {}, (_, script) => script, /cannot end before/],
  ])('is reported to a program that waits for %s', (_, options, submit, reason) => {
    const { h, script } = running(options, { resources: { gpu: 1 } });
    const id = submit(h, script);
    expect(h.waitIn(script, id)()).toMatch(reason);
    expect(h.job(id).waiting?.endless).toBeUndefined();
  });

  it('is not reported while another job can free the slot, and then to one waiter only', () => {
    const { h, script } = running({}, {}, {}, 2);
    const other = h.submit('script');
    h.started();
    const first = h.waitIn(script, h.submit('script'));
    expect(first()).toBeUndefined();
    const second = h.waitIn(other, h.submit('script'));
    expect([first(), second()]).toEqual([undefined, expect.stringContaining('all slots')]);
  });
});
