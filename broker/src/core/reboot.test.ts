import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

describe.each([
  ['a plain job', {}, {}],
  ['a job of a named executor', {}, { executors: { a: {} } }],
  ['a whole-host job', { exclusive: true }, {}],
])(
  '%s, when the broker has crashed and an executor with the same name and pid does not list it',
  (_, options, policy) => {
    function afterCrash(boots) {
      const h = new SharedHost({}, policy);
      const connect = () => h.executor('a', { pid: 7 }, { idempotent: false });
      connect();
      const job = h.submit('a', options);
      expect(h.started()).toEqual([job]);
      h.boots += boots;
      h.crash();
      connect();
      h.pass(300);
      return { h, job };
    }

    it('starts if that is the same process, which never received it', () => {
      const { h, job } = afterCrash(0);
      expect(h.started()).toEqual([job]);
    });

    it('does not run again in a new process, and blocks nothing', () => {
      const { h, job } = afterCrash(1);
      const next = h.submit('a', { exclusive: true });
      expect(h.started()).toEqual([next]);
      expect(h.job(job)).toMatchObject({ state: 'discarded', error: { type: 'executor_lost' } });
    });
  },
);

it('a restored job does not run again on an executor whose process the broker cannot see', () => {
  const h = new SharedHost();
  const connect = () => h.worker(['a'], { runtime_id: 'a', pid: 7 });
  connect();
  const job = h.submit('a');
  expect(h.started()).toEqual([job]);
  h.crash();
  connect();
  // It may be a twin, so the executor of the job keeps its resume window.
  h.pass(15_100);
  expect([h.started(), h.job(job).error.type]).toEqual([[], 'executor_lost']);
});

describe('the timeout of a restored job', () => {
  const HOUR_MS = 3_600_000;

  function running(hello = {}) {
    const h = new SharedHost();
    const connection = h.executor('a', { pid: 7, ...hello });
    const job = h.submit('a', { timeout_ms: 30_000 });
    h.started();
    h.pass(10_000);
    return { h, job, connection, ids: h.runs.get(job).ids };
  }

  it.each([
    ['on the host', {}],
    ['out of sight', { pid_namespace: 'box', instance_id: 'x' }],
  ])('does not count time without power, with an executor %s', (_, hello) => {
    const { h, job } = running(hello);
    h.boots++;
    h.crash(60 * HOUR_MS);
    h.executor('a');
    h.pass(16_000);
    expect(h.started()).toEqual([job]);
    expect(h.job(job)).toMatchObject({ state: 'executing', attempt: 1, interruptions: 1 });
  });

  it("does not take an executor's own stage `paused` for a suspension", () => {
    const { h, job, connection, ids } = running();
    h.request(connection, 'progress', { ...ids, progress: { stage: 'paused' } });
    h.pass(4_000);
    expect(Object.keys(h.job(job)).filter((key) => key.startsWith('suspended'))).toEqual([]);
  });

  it('keeps the time that it was suspended, across restarts and after its end', () => {
    const { h, job, connection, ids } = running();
    const report = (from, stage) =>
      h.request(from, 'progress', { ...ids, progress: { stage, held: stage === 'paused' } });
    expect(Object.keys(h.job(job)).filter((key) => key.startsWith('suspended'))).toEqual([]);
    report(connection, 'paused');
    h.pass(4_000);
    report(connection, 'paused');
    expect(h.job(job)).toMatchObject({ suspended_since: h.job(job).started_at + 10_000 });
    h.crash(1_000);
    const back = h.executor('a', { pid: 7, resume: [{ ...ids, job_id: job, state: 'running' }] });
    report(back, 'resumed');
    h.pass(1_000);
    expect([h.job(job).suspended_since, h.job(job).suspended_ms]).toEqual([undefined, 5_000]);
    report(back, 'paused');
    h.pass(2_000);
    h.request(back, 'cancel', { job_id: job });
    h.crash(1_000);
    expect([h.job(job).suspended_since, h.job(job).suspended_ms]).toEqual([undefined, 7_000]);
  });

  it.each([
    ['a suspend', 20_000, ({ h }) => h.pass(0, 8 * HOUR_MS)],
    [
      'a hold',
      20_000,
      ({ h, connection, ids }) => {
        h.request(connection, 'progress', { ...ids, progress: { stage: 'paused', held: true } });
        h.pass(8 * HOUR_MS);
      },
    ],
    ['5 s of work without a broker', 15_000, ({ h }) => h.crash(5000)],
  ])('after %s has %i ms left', (_, leftMs, happen) => {
    const run = running();
    const { h, job, ids } = run;
    happen(run);
    h.crash(0);
    const back = h.executor('a', { pid: 7, resume: [{ ...ids, job_id: job, state: 'running' }] });
    h.pass(leftMs - 100);
    expect(h.has(back, 'cancel_execution')).toBe(false);
    h.pass(200);
    expect(h.take(back, 'cancel_execution').reason).toBe('timeout');
  });
});
