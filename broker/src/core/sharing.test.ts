import type { HostPolicy } from '@reelhost/protocol';
import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const GPU = { uses: ['gpu'], timeout_ms: 600_000 };
const host = (policy: HostPolicy = {}) => new SharedHost({}, { resources: { gpu: 1, cpu: 4 }, ...policy });

describe('resources', () => {
  it('are shared by a plain executor, a task and the ops of a session, which holds nothing while idle', () => {
    const h = host({ tasks: { b: { uses: ['gpu'] } }, executors: { old: { uses: ['gpu'] }, s: { uses: ['gpu'] } } });
    h.plainWorker(['a'], { runtime_id: 'old' });
    h.executor('b');
    h.executor('s');
    h.ask('open_session', { session_id: 's1', task: 's' });
    const [a, op, b] = [h.submit('a'), h.submit('s', {}, { session_id: 's1' }), h.submit('b')];
    expect(h.job(op).waiting).toMatchObject({ reason: 'resource', resources: ['gpu'], jobs: [a] });
    expect(h.ask('inspect', { what: 'resources' }).data.resources[0]).toMatchObject({
      used: 1,
      holders: [{ job_id: a, executor: 'old' }],
      waiting: 2,
      waiters: [{ job_id: op }, { job_id: b }],
    });
    expect([h.started(), h.finish(a), h.finish(op)]).toEqual([[a], [op], [b]]);
    const close = h.submit('s', {}, { session_id: 's1', args: { op: 'close' } });
    expect(h.started()).toEqual([close]);
  });

  it('go to a large request before later small ones, which get only the rest', () => {
    const h = host();
    h.executor('t');
    const [first, large, rest, late, free] = [{ gpu: 1 }, { gpu: 1, cpu: 3 }, { cpu: 1 }, { cpu: 1 }, {}].map((uses) =>
      h.submit('t', { uses }),
    );
    expect([h.started(), h.finish(first), h.finish(large)]).toEqual([[first, rest, free], [large], [late]]);
  });

  it("stay claimed for a waiting job while a later job occupies its executor's slot", () => {
    const h = host();
    h.executor('a', { max_concurrency: 1 });
    h.executor('b');
    const [holder, waiter, filler] = [h.submit('b', GPU), h.submit('a', GPU), h.submit('a'), h.submit('b', GPU)];
    expect([h.started().sort(), h.finish(holder), h.finish(filler)]).toEqual([[holder, filler], [], [waiter]]);
  });

  it('are refused if the host can never grant them, and follow a reload', () => {
    const h = host();
    for (const uses of [['constructor'], { gpu: 2 }]) expect(() => h.submit('t', { uses })).toThrow('this host has');
    h.executor('t');
    const running = h.submit('t');
    h.reload({ executors: { t: { uses: ['gpu'] } } });
    const [large, small] = [h.submit('t', { uses: { cpu: 4 } }), h.submit('t', { uses: ['cpu'] })];
    expect(h.started()).toEqual([running]);
    h.reload({ resources: { gpu: 2, cpu: 1 } });
    expect(h.started()).toEqual([small]);
    expect(h.job(large).waiting.message).toContain('it uses 4 of cpu, but this host has 1');
  });

  it('the whole host waits for cancelled work and holds up later jobs, but only while it has an executor', () => {
    const h = host();
    h.executor('t');
    const [whole, first] = [h.submit('w', { exclusive: true }), h.submit('t')];
    h.executor('w');
    const later = h.submit('t');
    h.ask('cancel', { job_id: first });
    expect(h.job(later).waiting).toMatchObject({ reason: 'host', jobs: [whole] });
    expect([h.started(), h.stats.host_taken]).toEqual([[first], true]);
    expect([h.finish(first), h.stats.host_taken]).toEqual([[whole], true]);
    expect([h.finish(whole), h.stats.host_taken, h.stats.host_busy]).toEqual([[later], false, true]);
    expect([h.finish(later), h.stats.host_busy]).toEqual([[], false]);
  });

  it('are not kept from a job by prefetched ones that fill its slot', () => {
    const h = host();
    h.executor('t', { max_concurrency: 1, prefetch: 1 });
    const [a, b, c] = Array.from({ length: 6 }, () => h.submit('t'));
    expect([h.started(), h.finish(a)]).toEqual([[a], [b, c]]);
    const urgent = h.submit('t', { ...GPU, priority: 1 });
    expect([h.finish(b), h.finish(c)[0]]).toEqual([[], urgent]);
  });
});

describe('a cancelled holder, after a restart of the broker,', () => {
  function cancelled(attributes = {}) {
    const h = host();
    h.executor('a', { pid: 7 }, { attributes });
    const [holder, waiter] = [h.submit('a', GPU), h.submit('b', GPU)];
    h.started();
    h.ask('cancel', { job_id: holder });
    h.crash();
    h.executor('b');
    h.pass(60_000);
    expect(h.started()).toEqual([]);
    return { h, holder, waiter };
  }

  it('is asked to stop again, and frees its resource with its report', () => {
    const { h, holder, waiter } = cancelled();
    const { ids } = h.runs.get(holder);
    const back = h.executor('a', { pid: 7, resume: [{ ...ids, job_id: holder, state: 'running' }] });
    expect(h.greetings.get(back).resume).toMatchObject([{ wanted: true }]);
    expect(h.take(back, 'cancel_execution')).toMatchObject(ids);
    expect(h.ask('retry', { job_id: holder }).error.reason).toBe('still_running');
    expect(h.started()).toEqual([]);
    h.request(back, 'succeeded', ids);
    expect([h.started(), h.journal.load().holds]).toEqual([[waiter], []]);
  });

  it.each(
    Object.entries({
      'its process dies': (h) => h.alive.delete(7),
      'its executor returns without it': (h) => h.executor('a', { pid: 7 }),
      'its timeout is long over': (h) => h.pass(556_000),
      'its process id means another process': (h) => {
        h.boots++;
        h.crash();
        h.executor('b');
      },
    }),
  )('frees its resource when %s', (_, happen) => {
    const { h, waiter } = cancelled();
    happen(h);
    h.pass(300);
    expect(h.started()).toEqual([waiter]);
  });

  it('keeps it beyond the death of its executor, if the work outlives that', () => {
    const { h, waiter } = cancelled({ outlivesExecutor: true });
    h.alive.delete(7);
    h.pass(60_000);
    expect(h.started()).toEqual([]);
    h.executor('a');
    h.pass(300);
    expect(h.started()).toEqual([waiter]);
  });
});

it('a pause holds all jobs but those of sessions and of exempt tasks and executors', () => {
  const h = host({ tasks: { b: { ignore_pause: true } }, executors: { c: { ignore_pause: true } } });
  h.paused = true;
  h.crash();
  for (const task of 'abc') h.executor(task);
  h.ask('open_session', { session_id: 's', task: 'a' });
  const [held, ...others] = [
    h.submit('a', GPU),
    h.submit('a', {}, { session_id: 's' }),
    h.submit('b', GPU),
    h.submit('c'),
  ];
  expect([h.started(), h.finish(others[1]), h.job(held).waiting.reason]).toEqual([others, [], 'paused']);
  h.paused = false;
  h.reload({});
  expect(h.started()).toEqual([held]);
});

describe('an orderly stop', () => {
  it.each(
    Object.entries({
      'of an executor': (h, id) => {
        h.executor('t', {}, { idempotent: false });
        h.started();
        h.finish(id, 'interrupted');
      },
      'of the broker under a plain executor': (h) => {
        h.plainWorker(['t']);
        h.restart();
      },
      'that ends in SIGKILL': (h) => {
        h.executor('t');
        h.reload({ draining: true });
        h.alive.clear();
        h.policy = {};
        h.crash();
        h.pass(100);
      },
    }),
  )('%s costs a job no attempt', (_, stop) => {
    const h = host();
    const id = h.submit('t', { retries: 1 });
    for (let n = 0; n < 5; n++) stop(h, id);
    expect(h.events.filter(({ event }) => event === 'job.interrupted')).toHaveLength(5);
    expect(h.job(id)).toMatchObject({ state: 'available', attempt: 0, interruptions: 0 });
  });

  it('starts nothing new, and does not repeat a job that may run only once', () => {
    const h = host();
    h.executor('t', {}, { idempotent: false });
    const once = h.submit('t');
    h.reload({ executors: { t: { draining: true } } });
    expect(h.job(h.submit('t')).waiting.reason).toBe('stopping');
    expect([h.started(), h.finish(once, 'interrupted')]).toEqual([[once], []]);
    expect(h.job(once)).toMatchObject({ state: 'discarded', error: { type: 'executor_lost' } });
  });
});

describe('a job that kills its executor', () => {
  function kill(h: SharedHost, connection: number, isReportFirst = false): number {
    h.alive.clear();
    if (!isReportFirst) h.disconnect(connection);
    h.pass(500);
    const { jobs } = h.ask('executor_exited', { name: 't', reason: 'was killed by SIGKILL' });
    h.disconnect(connection);
    h.pass(100);
    return jobs;
  }

  it('goes behind the others, also after a restart', () => {
    const h = host({ executors: { t: {} } });
    const [bad, good] = [h.submit('t'), h.submit('t')];
    kill(h, h.executor('t', { max_concurrency: 1 }));
    h.crash();
    h.executor('t');
    expect(h.started()).toEqual([good, bad]);
  });

  it('adds no interruption to the jobs that were prefetched behind it', () => {
    const h = host({ executors: { t: {} } });
    const connection = h.executor('t', { max_concurrency: 1, prefetch: 8 });
    const [quick, bad, good] = [h.submit('t'), h.submit('t'), h.submit('t')];
    expect([h.started(), h.finish(quick)]).toEqual([[quick], [bad, good]]);
    kill(h, connection);
    expect([bad, good].map((id) => h.job(id).interruptions)).toEqual([1, 0]);
  });

  it.each([false, true])('fails naming the signal, and no other job does (report first: %s)', (isReportFirst) => {
    const h = host({ executors: { t: {} } });
    const [bad, good] = [h.submit('t'), h.submit('t')];
    expect([1, 2, 3].map(() => kill(h, h.executor('t'), isReportFirst))).toEqual([2, 2, 1]);
    expect(h.job(bad).failure).toContain('executor t was killed by SIGKILL');
    expect(h.job(good).state).toBe('available');
  });
});

it("the policy's limit for an executor applies at once, and running jobs go on", () => {
  const limit = (max_concurrency) => ({ executors: { t: { max_concurrency } } });
  const h = new SharedHost({}, limit(1));
  h.executor('t', { prefetch: 8 });
  const ids = Array.from({ length: 5 }, () => h.submit('t'));
  expect([h.started(), h.finish(ids[0])]).toEqual([[ids[0]], [ids[1]]]);
  h.reload(limit(3));
  expect(h.started()).toEqual([ids[2], ids[3]]);
  h.reload(limit(1));
  expect([h.finish(ids[1]), h.finish(ids[2]), h.finish(ids[3])]).toEqual([[], [], [ids[4]]]);
});
