/** What a pause and a drain mean for an independent job that a running script waits for. */
import { partsQueue } from '@reelhost/protocol';
import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

function running(declaration = {}): { h: SharedHost; script: string } {
  const h = new SharedHost();
  h.executor('script', {}, declaration);
  h.executor('work', {}, declaration);
  const script = h.submit('script');
  expect(h.started()).toEqual([script]);
  return { h, script };
}

function wait(h: SharedHost, outer: string, id: string, hello = {}): number {
  const client = h.client({ within_job: outer, ...hello });
  h.request(client, 'watch', { job_ids: [id] });
  return client;
}

function pause(h: SharedHost): void {
  h.paused = true;
  h.reload({});
}

const PASSIVE = { passive_wait: true };
const drain = (h: SharedHost): void => h.reload({ draining: true });
const heldJobs = (h: SharedHost) => h.ask('inspect', { what: 'runtimes' }).data.flatMap(({ jobs }) => jobs);

describe.each([
  ['paused', pause],
  ['stopping', drain],
])('a host that is %s', (reason, hold) => {
  it('starts the job that a script waits for, although held jobs are ahead of it', () => {
    const { h, script } = running();
    hold(h);
    const [ahead, awaited, behind] = [1, 2, 3].map(() => h.submit('work'));
    expect(h.started()).toEqual([]);
    wait(h, script, awaited);
    expect([h.started(), h.finish(awaited)]).toEqual([[awaited], []]);
    expect([ahead, behind].map((id) => h.job(id).waiting.reason)).toEqual([reason, reason]);
    h.paused = false;
    h.reload({ draining: false });
    expect(h.started()).toEqual([ahead, behind]);
  });

  it('starts its dependencies, its parts, and what it waits for in turn', () => {
    const { h, script } = running();
    hold(h);
    h.submit('work');
    const first = h.submit('work');
    const second = h.submit('work', { after: [first] });
    wait(h, script, second);
    expect([h.started(), h.finish(first)]).toEqual([[first], [second]]);
    const part = h.submit('work', { queue: partsQueue(second) });
    const inner = h.submit('work');
    wait(h, second, inner);
    expect(h.started()).toEqual([part, inner]);
  });

  it('holds the jobs of a passive wait without failing it, and starts a job that the script then awaits', () => {
    const { h, script } = running();
    hold(h);
    const [queued, own] = [h.submit('work'), h.submit('work')];
    const client = wait(h, script, queued, PASSIVE);
    wait(h, script, own, PASSIVE);
    expect(h.started()).toEqual([]);
    wait(h, script, own);
    expect([h.started(), h.finish(own)]).toEqual([[own], []]);
    const { waiting } = h.request(client, 'inspect', { what: 'job', id: queued }).data;
    expect([waiting.reason, waiting.endless]).toEqual([reason, undefined]);
    h.paused = false;
    h.reload({ draining: false });
    expect(h.started()).toEqual([queued]);
  });

  it('starts the parts of a running job for a passive wait', () => {
    const { h, script } = running();
    const encode = h.submit('work');
    h.started();
    hold(h);
    wait(h, script, encode, PASSIVE);
    const part = h.submit('work', { queue: partsQueue(encode) });
    expect([h.started(), heldJobs(h)[0].awaits_queue]).toEqual([[part], undefined]);
  });

  it('holds a job again when the wait for it is over, and starts the next awaited job', () => {
    const { h, script } = running();
    hold(h);
    const [dropped, awaited] = [h.submit('late'), h.submit('late')];
    h.disconnect(wait(h, script, dropped, { timed_wait: true }));
    wait(h, script, awaited, { timed_wait: true });
    h.executor('late');
    expect(h.started()).toEqual([awaited]);
  });

  it('holds a job for which only a person, or a leftover program of an ended script, waits', () => {
    const { h, script } = running();
    hold(h);
    h.finish(script);
    const id = h.submit('work');
    wait(h, script, id);
    h.request(h.client(), 'watch', { job_ids: [id] });
    expect(h.started()).toEqual([]);
  });
});

describe("a passive wait for a script's own jobs", () => {
  const submitFrom = (h: SharedHost, script: string): string => h.enqueue(h.client({ from_job: script }), 'work');
  const drainFully = (h: SharedHost): void => h.reload({ draining: true, starts_own_jobs: true });

  it('starts them only with starts_own_jobs, also on a paused host, and the stats announce that', () => {
    const { h, script } = running();
    pause(h);
    const [other, , own] = [h.submit('work'), submitFrom(h, script), submitFrom(h, script)];
    wait(h, script, own, PASSIVE);
    const { needed_jobs, needed_by_drain } = h.ask('inspect', { what: 'stats' }).data;
    expect([needed_jobs, needed_by_drain, heldJobs(h)[0].awaits_own]).toEqual([undefined, 1, true]);
    drain(h);
    expect(h.started()).toEqual([]);
    drainFully(h);
    expect([h.started(), heldJobs(h)[0].awaits_queue]).toEqual([[own], undefined]);
    wait(h, script, other, PASSIVE);
    expect([h.started(), heldJobs(h)[0].awaits_queue, heldJobs(h)[0].awaits_own]).toEqual([[], true, undefined]);
  });

  it('starts them after a crash of the broker', () => {
    const h = new SharedHost();
    const script = h.submit('script');
    const own = submitFrom(h, script);
    h.crash();
    h.executor('script');
    h.policy = { draining: true, starts_own_jobs: true };
    h.request(wait(h, script, own, PASSIVE), 'reload_policy');
    h.executor('work');
    expect(h.started()).toEqual([script, own]);
  });

  it("starts a job that the script has retried, but not another script's job", () => {
    const { h, script } = running();
    const second = h.submit('script');
    h.started();
    drainFully(h);
    const id = submitFrom(h, second);
    wait(h, script, id, PASSIVE);
    expect(h.started()).toEqual([]);
    h.ask('cancel', { job_id: id });
    h.request(h.client({ within_job: script }), 'retry', { job_id: id });
    wait(h, script, id, PASSIVE);
    expect(h.started()).toEqual([id]);
  });
});

it('holds the job of a suspended script until that continues, but not that of another script', () => {
  const { h, script } = running();
  const other = h.submit('script');
  h.started();
  pause(h);
  h.finish(script, 'progress', { progress: { stage: 'paused', held: true } });
  const [held, free] = [h.submit('work'), h.submit('work')];
  wait(h, script, held);
  wait(h, other, free);
  expect(h.started()).toEqual([free]);
  expect(h.finish(script, 'progress', { progress: { stage: 'running' } })).toEqual([held]);
});

it.each([{}, PASSIVE])('gives an awaited job to a draining executor only if it runs the waiter: %j', (hello) => {
  const { h, script } = running();
  h.reload({ executors: { script: { draining: true }, work: { draining: true } } });
  h.submit('script');
  const [elsewhere, beside] = [h.submit('work'), h.submit('script')];
  for (const id of [elsewhere, beside]) wait(h, script, id, hello);
  expect(h.started()).toEqual([beside]);
});

it('does not report a wait with a time limit as endless', () => {
  const h = new SharedHost();
  h.executor('script', { max_concurrency: 1 });
  const [script, id] = [h.submit('script'), h.submit('script')];
  const endless = (hello) => h.request(wait(h, script, id, hello), 'inspect', { what: 'job', id }).data.waiting.endless;
  expect([endless({ timed_wait: true }), endless({})]).toEqual([undefined, expect.stringContaining('all slots')]);
});

it("reports a passive wait as endless if the awaited job needs the waiter's slot", () => {
  const h = new SharedHost();
  h.executor('script', { max_concurrency: 1 });
  const [script, id] = [h.submit('script'), h.submit('script')];
  const { data } = h.request(wait(h, script, id, PASSIVE), 'inspect', { what: 'job', id });
  expect(data.waiting.endless).toContain('all slots');
});

it.each([false, true])('lists the jobs that need the queue or a resume, even indirectly; timed: %s', (timed_wait) => {
  const h = new SharedHost();
  for (const task of ['script', 'other', 'work']) h.executor(task, { max_concurrency: 1 });
  const [script, other, , queued, own] = ['script', 'other', 'work', 'work', 'script'].map((task) => h.submit(task));
  const having = (flag: string): string[] => heldJobs(h).flatMap((job) => (job[flag] ? [job.job_id] : []));
  wait(h, script, queued, { ...PASSIVE, timed_wait });
  expect([having('awaits_queue'), having('awaits_resume')]).toEqual([[script], []]);
  pause(h);
  wait(h, other, own);
  expect(having('awaits_resume')).toEqual([script, other]);
  h.reload({ tasks: { work: { ignore_pause: true } } });
  expect([having('awaits_queue'), having('awaits_resume')]).toEqual([[script, other], []]);
});

it('counts the queued jobs that would start during a pause', () => {
  const { h, script } = running();
  h.executor('one', { max_concurrency: 1 });
  const [, queued, first] = [1, 2, 3].map(() => h.submit('one'));
  wait(h, script, queued, PASSIVE);
  wait(h, script, h.submit('one', { after: [first] }));
  wait(h, script, h.submit('unserved'));
  expect(h.ask('inspect', { what: 'stats' }).data.needed_jobs).toBe(2);
});

it('lists who waits for a job, and all jobs that cannot end for lack of an executor', () => {
  const { h, script } = running();
  const inner = h.submit('work');
  const step = h.submit('work', { parent: inner, step: 'a' });
  wait(h, script, inner);
  expect(heldJobs(h).map(({ awaited_by, stalled }) => awaited_by ?? stalled)).toEqual([undefined, [script], undefined]);
  wait(h, step, h.submit('unserved'));
  expect(heldJobs(h).map(({ stalled }) => stalled)).toEqual([true, true, true]);
});

it('lists a job as stalled until the start time of the job that it waits for', () => {
  const { h, script } = running();
  const later = h.submit('work', { delay: 3 });
  wait(h, script, h.submit('work', { after: [later] }));
  expect(heldJobs(h).map(({ stalled }) => stalled)).toEqual([true]);
  h.pass(3_000);
  expect(heldJobs(h).map(({ stalled }) => stalled)).toEqual([undefined, undefined]);
});

describe('a script whose awaited job is lost in a stop', () => {
  const ALL_DRAIN = { draining: true, executors: { script: { draining: true }, work: { draining: true } } };

  it.each([
    ['an awaited job', () => ({})],
    ['a step', (parent) => ({ parent, step: 'a' })],
  ])('fails despite its own success if the lost job is %s', (_, options) => {
    const { h, script } = running({ idempotent: false });
    const inner = h.submit('work', options(script));
    wait(h, script, inner);
    h.started();
    h.reload(ALL_DRAIN);
    h.finish(inner, 'interrupted');
    h.finish(script);
    expect(h.job(script)).toMatchObject({ state: 'discarded', error: { type: 'executor_lost' } });
  });

  it('starts over if it is allowed to run again', () => {
    const { h, script } = running();
    h.executor('once', {}, { idempotent: false });
    const inner = h.submit('once');
    wait(h, script, inner);
    h.started();
    h.reload(ALL_DRAIN);
    h.finish(inner, 'interrupted');
    h.finish(script);
    expect(h.job(script).state).toBe('available');
  });
});
