/** Schedules and delays when the host sleeps or its wall clock is corrected. A sleep moves only the wall clock. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;

function host(timing: object) {
  const bench = new CoreBench();
  bench.request(bench.client(), 'schedule', { task: 't', declaration_id: 's', ...timing });
  bench.pass(20);
  const view = () => bench.request(bench.client(), 'schedule_status', { schedule_id: 's' })['schedule'];
  /** Finishes the jobs that are due, and counts them. */
  const runs = (): number => {
    const worker = bench.worker(['t']);
    let count = 0;
    for (; bench.has(worker, 'execute'); count++)
      bench.request(worker, 'succeeded', { ...bench.execute(worker), result: null });
    bench.disconnect(worker);
    return count;
  };
  const jump = (ms: number) => {
    bench.pass(0, ms);
    bench.pass(20);
  };
  return { bench, view, runs, jump };
}

test('an interval that has passed during a sleep is due on waking, once', () => {
  const { bench, view, runs, jump } = host({ every: { hours: 8 } });
  const started = view().last_at;
  expect(runs()).toBe(1);
  jump(17 * HOUR);
  expect(runs()).toBe(1);
  expect(view()).toMatchObject({ last_at: started + 16 * HOUR, next_at: started + 24 * HOUR });
  bench.pass(7 * HOUR - 1_000);
  expect(runs()).toBe(0);
  bench.pass(2 * HOUR);
  expect(runs()).toBe(1);
});

test.each([false, true])('a delay counts a sleep (restart before it: %s)', (restarts) => {
  const bench = new CoreBench();
  const id = bench.enqueue(bench.client(), 't', { delay_ms: 2 * HOUR });
  if (restarts) bench.crash();
  const state = () => bench.status(bench.client(), id)['state'];
  bench.pass(20, 1.5 * HOUR);
  expect(state()).toBe('scheduled');
  bench.pass(20, 0.5 * HOUR);
  expect(state()).toBe('available');
  const worker = bench.worker(['t']);
  bench.request(worker, 'succeeded', { ...bench.execute(worker), result: null });
  bench.pass(3 * HOUR);
  expect([state(), bench.has(worker, 'execute')]).toEqual(['completed', false]);
});

test('a delayed job says when it really starts after the clock is set back', () => {
  const bench = new CoreBench();
  const id = bench.enqueue(bench.client(), 't', { delay_ms: 2 * HOUR });
  bench.pass(HOUR);
  bench.pass(0, -5 * HOUR);
  const jobs = bench.request(bench.client(), 'inspect', { what: 'jobs' })['data'];
  expect(jobs).toMatchObject([{ waiting: { reason: 'time', until: bench.wall + HOUR } }]);
  bench.pass(HOUR + 20);
  expect(bench.status(bench.client(), id)['state']).toBe('available');
});

test.each([false, true])('a delay counts a sleep after the clock was set back (restart between: %s)', (restarts) => {
  const bench = new CoreBench();
  const id = bench.enqueue(bench.client(), 't', { delay_ms: 2 * HOUR });
  const state = () => bench.status(bench.client(), id)['state'];
  bench.pass(HOUR);
  bench.pass(20, -5 * HOUR);
  if (restarts) bench.crash();
  bench.pass(20, 0.9 * HOUR);
  expect(state()).toBe('scheduled');
  bench.pass(20, 0.1 * HOUR);
  expect(state()).toBe('available');
});

test('a delayed job says when it really starts if the clock was set back while the host was down', () => {
  const bench = new CoreBench();
  bench.enqueue(bench.client(), 't', { delay_ms: 2 * HOUR });
  bench.crash(10, -5 * HOUR);
  const jobs = bench.request(bench.client(), 'inspect', { what: 'jobs' })['data'];
  expect(jobs).toMatchObject([{ waiting: { reason: 'time', until: bench.wall + 2 * HOUR } }]);
});

test('after any changes of the clock and restarts, a daily schedule is due within a day', () => {
  const timing = fc.constantFrom(
    { cron: '30 3 * * *' },
    { cron: '30 3 * * *', timezone: 'Europe/Berlin' },
    { every: { hours: 24 } },
  );
  const step = fc.record({ ms: fc.integer({ min: -400 * DAY, max: 400 * DAY }), isDown: fc.boolean() });
  fc.assert(
    fc.property(timing, fc.array(step, { maxLength: 4 }), (timing, steps) => {
      const { bench, view, runs, jump } = host(timing);
      for (const { ms, isDown } of steps) {
        if (isDown) bench.crash(10, ms);
        jump(isDown ? 0 : ms);
        runs();
      }
      const { next_at: next } = view();
      // The slot that has fired last is not repeated, and a day can have 25 hours.
      const slack = view().last_at > bench.wall && view().last_at <= bench.wall + DAY + HOUR ? DAY + HOUR : HOUR;
      expect(next - bench.wall).toBeLessThanOrEqual(DAY + slack);
      runs();
      bench.pass(next - bench.wall + 20);
      expect(view().last_at).toBe(next);
    }),
    { numRuns: 60 },
  );
});

test('a clock that is set back over a cron time does not run it twice', () => {
  const { bench, view, runs, jump } = host({ cron: '30 3 * * *' });
  bench.pass(view().next_at - bench.wall + 20);
  expect(runs()).toBe(1);
  jump(-HOUR);
  bench.pass(2 * HOUR);
  expect(runs()).toBe(0);
  bench.pass(DAY);
  expect(runs()).toBe(1);
});

test('a start that was chosen stays when the clock is set back', () => {
  const startAt = new CoreBench().wall + 30 * DAY;
  const { bench, view, jump } = host({ cron: '30 3 * * *', start_at: startAt });
  const { next_at: next } = view();
  jump(-HOUR);
  bench.crash();
  expect(view().next_at).toBe(next);
  expect(next).toBeGreaterThanOrEqual(startAt);
});

test('a job that died with the host does not cost its schedule the missed time', () => {
  const { bench, view, runs } = host({ every: { hours: 24 }, overlap: 'skip', options: { retries: 0 } });
  const started = view().last_at;
  const worker = bench.worker(['t']);
  bench.request(worker, 'started', bench.execute(worker));
  bench.crash(30 * HOUR);
  bench.pass(120_000);
  expect(view().last_at).toBe(started + DAY);
  expect(runs()).toBe(1);
});

test('a clock that is set back by whole intervals costs no firing', () => {
  const { bench, runs, jump } = host({ every: { minutes: 10 } });
  const runsInAnHour = (): number[] =>
    Array.from({ length: 6 }, () => {
      bench.pass(HOUR / 6);
      return runs();
    });
  runs();
  expect(runsInAnHour()).toEqual([1, 1, 1, 1, 1, 1]);
  jump(-HOUR);
  expect(runsInAnHour()).toEqual([1, 1, 1, 1, 1, 1]);
});

test('a clock that goes forward and back again does not shorten an interval', () => {
  const { view, jump } = host({ every: { hours: 24 } });
  const { next_at: next } = view();
  for (let round = 0; round < 5; round++) {
    jump(HOUR);
    jump(-HOUR);
  }
  expect(view().next_at).toBe(next);
});
