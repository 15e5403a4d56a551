import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const GPU = { resources: { gpu: 1 }, executors: { w: { uses: ['gpu'] } } };
const RESTART = 'has ended without a report from executor w; if none comes, a restart of that executor frees its slot';

/** The worker has got a job, which is cancelled, and the next one waits. */
function cancelled(policy = {}, hello = {}) {
  const h = new SharedHost({}, policy);
  const worker = h.plainWorker(['t'], { runtime_id: 'w', ...hello });
  const [first, next] = [h.submit('t'), h.submit('t')];
  h.started();
  h.ask('cancel', { job_id: first });
  const pong = () => h.request(worker, 'pong', { ping_id: h.take(worker, 'ping')['ping_id'] }).type;
  const say = (type: string) => h.request(worker, type, h.runs.get(first).ids).type;
  return { h, worker, first, next, pong, say };
}

describe('an execution that a plain executor has dropped', () => {
  it.each([
    ['slot', {}],
    ['slot and resources', GPU],
  ])('frees its %s after two pongs, and later messages about it are accepted', (_, policy) => {
    const { h, worker, first, next, pong, say } = cancelled(policy);
    h.pass(990);
    expect(h.has(worker, 'ping')).toBe(false);
    h.pass(10);
    expect([pong(), h.started()]).toEqual(['accepted', []]);
    expect([pong(), h.started()]).toEqual(['accepted', [next]]);
    expect(h.events).toContainEqual({ event: 'execution.never_started', jobId: first, runtimeId: 'w' });
    expect(h.journal.load().holds).toEqual([]);
    h.submit('t');
    expect([say('started'), say('succeeded'), h.started()]).toEqual(['accepted', 'accepted', []]);
    expect([h.job(first).state, h.has(worker, 'ping')]).toEqual(['cancelled', false]);
  });

  it('lets the next attempt run after a timeout', () => {
    const h = new SharedHost({}, GPU);
    const worker = h.plainWorker(['t'], { runtime_id: 'w' });
    const job = h.submit('t', { timeout_ms: 300, retries: 1 });
    h.started();
    h.pass(1300);
    expect(h.job(job).waiting.message).toContain(`; an attempt of job ${job} ${RESTART}`);
    for (const _ of [1, 2]) h.request(worker, 'pong', { ping_id: h.take(worker, 'ping')['ping_id'] });
    expect(h.started()).toEqual([job]);
  });

  it('counts as stopped for a cancel that waits, also while the broker drains', () => {
    const { h, first, pong } = cancelled();
    h.ask('cancel', { job_id: first, wait_ms: 20_000 });
    h.drain();
    h.pass(1000);
    pong();
    pong();
    expect(h.take(h.producer, 'cancelled')['stopped']).toBe(true);
  });

  it.each(['a reconnect', 'a restart of the broker'])(
    'keeps only its resources after %s, for the resume window',
    (event) => {
      const { h, worker, next, pong } = cancelled(GPU);
      h.pass(1000);
      pong();
      const { ping_id } = h.take(worker, 'ping');
      if (event === 'a reconnect') h.disconnect(worker);
      else h.crash();
      const again = h.plainWorker(['t'], { runtime_id: 'w' });
      // Its `started` may have been lost with the connection, so no pong proves anything now.
      expect(h.request(again, 'pong', { ping_id }).type).toBe('accepted');
      h.pass(14_000);
      expect([h.started(), h.has(again, 'ping')]).toEqual([[], false]);
      h.pass(1200);
      expect(h.started()).toEqual([next]);
    },
  );
});

describe('work that may run keeps its slot until its report', () => {
  it.each([0, 1])('if its `started` follows %i pongs', (pongs) => {
    const { h, worker, next, pong, say } = cancelled(GPU);
    h.pass(1000);
    if (pongs === 1) pong();
    say('started');
    pong();
    h.pass(600_000);
    expect([h.started(), h.has(worker, 'ping')]).toEqual([[], false]);
    say('succeeded');
    expect(h.started()).toEqual([next]);
  });

  it('if the executor ignores the ping, which is not repeated', () => {
    const { h, worker, next, say } = cancelled();
    h.pass(600_000);
    h.take(worker, 'ping');
    expect([h.started(), h.has(worker, 'ping')]).toEqual([[], false]);
    say('succeeded');
    expect(h.started()).toEqual([next]);
  });

  it('if a pong is repeated, answers no ping, or comes from another connection', () => {
    const { h, worker } = cancelled();
    h.pass(1000);
    const first = h.take(worker, 'ping')['ping_id'];
    for (const ping_id of [first, first, null, 'x', '/', first]) h.request(worker, 'pong', { ping_id });
    h.request(h.plainWorker(['other'], { runtime_id: 'w' }), 'pong', { ping_id: h.take(worker, 'ping')['ping_id'] });
    expect(h.started()).toEqual([]);
  });
});

describe('an executor that has shown that it works without `started`', () => {
  /** Cancels the worker's job, and expects that no ping comes and that only its report frees the slot. */
  function expectHeldUntilReport(h: SharedHost, worker: number, job: string) {
    const next = h.submit('t');
    h.ask('cancel', { job_id: job });
    h.pass(20_000);
    expect([h.has(worker, 'ping'), h.started()]).toEqual([false, []]);
    expect(h.finish(job)).toEqual([next]);
  }

  it.each([
    ['succeeded', {}],
    ['failed', { error: { type: 'ValueError' } }],
  ])('by a `%s` keeps the slot and resources of a cancelled job', (type, fields) => {
    const h = new SharedHost({}, GPU);
    const worker = h.plainWorker(['t'], { runtime_id: 'w' });
    const [first, second] = [h.submit('t', { retries: 0 }), h.submit('t')];
    h.started();
    expect(h.finish(first, type, fields)).toEqual([second]);
    expectHeldUntilReport(h, worker, second);
  });

  it.each(['started', 'succeeded'])('by a `%s` after two pongs loses no second slot', (type) => {
    const { h, worker, next, pong, say } = cancelled(GPU);
    h.pass(1000);
    pong();
    pong();
    expect([h.started(), say(type)]).toEqual([[next], 'accepted']);
    expectHeldUntilReport(h, worker, next);
  });

  it('between the pings keeps the slot', () => {
    const { h, first, next, pong } = cancelled({}, { max_concurrency: 2 });
    const [third, fourth] = [h.submit('t'), h.submit('t')];
    h.pass(1000);
    pong();
    expect(h.finish(next)).toEqual([third]);
    expect([pong(), h.started(), h.finish(first)]).toEqual(['accepted', [], [fourth]]);
  });

  it('is not one that has only refused a job', () => {
    const h = new SharedHost();
    const worker = h.plainWorker(['t'], { runtime_id: 'w' });
    const job = h.submit('t');
    h.started();
    h.finish(job, 'failed', { error: { type: 'ServerError', message: 'executor capacity exceeded' } });
    h.pass(300);
    expect(h.started()).toEqual([job]);
    h.ask('cancel', { job_id: job });
    h.pass(1000);
    expect(h.has(worker, 'ping')).toBe(true);
  });
});

describe('no ping is sent', () => {
  it.each(['started', 'succeeded'])('after `%s`', (type) => {
    const { h, worker, say } = cancelled();
    say(type);
    h.pass(20_000);
    expect(h.has(worker, 'ping')).toBe(false);
  });

  it('to an executor with the extension, for which the reason of a wait is the usual one', () => {
    const { h, worker, next } = cancelled({}, { extensions: ['reelhost.1'] });
    h.pass(20_000);
    expect([h.has(worker, 'ping'), h.job(next).waiting.message]).toEqual([false, 'a free slot of executor w']);
  });
});

describe('a job that waits behind work without a report', () => {
  it('names that work and the remedy', () => {
    const { h, first, next } = cancelled();
    expect(h.job(next).waiting.message).toBe(`a free slot of executor w; job ${first} ${RESTART}`);
  });

  it("does so for another executor's job that needs its resources, but not for one that waits for something else", () => {
    const { h, first } = cancelled(GPU);
    h.executor('other', { max_concurrency: 1 });
    const rival = h.submit('other', { uses: ['gpu'] });
    expect(h.job(rival).waiting.message).toContain(`; job ${first} ${RESTART} and resources`);
    h.ask('cancel', { job_id: rival });
    h.submit('other');
    expect(h.job(h.submit('other')).waiting.message).toBe('a free slot of executor other');
  });

  it('names the remedy if the executor is full with work from an earlier connection', () => {
    const { h, next } = cancelled();
    h.crash();
    h.plainWorker(['t'], { runtime_id: 'w' });
    h.started();
    h.finish(next, 'failed', { error: { type: 'ServerError', message: 'executor capacity exceeded' } });
    expect(h.job(next).waiting.message).toMatch(/refuses jobs; if that lasts, a restart of that executor frees/);
  });
});
