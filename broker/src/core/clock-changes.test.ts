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

test.each([
  [8 * HOUR, true],
  [8 * HOUR, false],
  [400 * DAY, true],
])('nothing runs early when a clock that was %d ms behind is corrected (at a start: %s)', (behindMs, isDown) => {
  const timings = [{ every: { hours: 6 } }, { cron: '0 20 * * *' }, { cron: '0 20 * * *', timezone: 'Europe/Berlin' }];
  for (const timing of timings) {
    const { bench, view, runs, jump } = host({ ...timing, catch_up: 'all' });
    const id = bench.enqueue(bench.client(), 'delayed', { delay_ms: 4 * HOUR });
    const state = () => bench.status(bench.client(), id)['state'];
    const { next_at: next } = view();
    runs();
    if (isDown) bench.crash(10, -behindMs);
    else jump(-behindMs);
    bench.pass(HOUR);
    jump(behindMs);
    expect([state(), runs(), view().next_at]).toEqual(['scheduled', 0, next]);
    bench.crash();
    bench.pass(3 * HOUR - 1_000);
    expect([state(), runs()]).toEqual(['scheduled', 0]);
    bench.pass(next - bench.wall + 20);
    expect([state(), runs()]).toEqual(['available', 1]);
  }
});

test('an interval is never early while the clock is right or behind', () => {
  const step = fc.record({
    behindMs: fc.constantFrom(0, HOUR, 8 * HOUR, 400 * DAY),
    hours: fc.nat(14),
    isDown: fc.boolean(),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 5 }), (steps) => {
      const { bench, runs, jump } = host({ every: { hours: 6 }, catch_up: 'all' });
      let [count, behind, passed] = [runs(), 0, 0];
      for (const { behindMs, hours, isDown } of [...steps, { behindMs: 0, hours: 0, isDown: false }]) {
        if (isDown) bench.crash(0, behind - behindMs);
        jump(isDown ? 0 : behind - behindMs);
        bench.pass(hours * HOUR);
        [count, behind, passed] = [count + runs(), behindMs, passed + hours];
        expect(count).toBeLessThanOrEqual(1 + Math.floor(passed / 6));
      }
    }),
    { numRuns: 40, examples: [[[{ behindMs: 8 * HOUR, hours: 7, isDown: true }]]] },
  );
});

test.each([{ cron: '30 3 * * *' }, { every: { hours: 24 } }])('%j goes on after a clock was a year ahead', (timing) => {
  const { bench, runs, jump } = host(timing);
  runs();
  jump(365 * DAY);
  runs();
  jump(-365 * DAY);
  for (let day = 0; day < 3; day++) {
    bench.pass(DAY + 20);
    expect(runs()).toBe(1);
    bench.crash();
  }
});

test('a delayed job says when it really starts if the clock was set back while the host was down', () => {
  const bench = new CoreBench();
  bench.enqueue(bench.client(), 't', { delay_ms: 2 * HOUR });
  bench.crash(10, -5 * HOUR);
  const jobs = bench.request(bench.client(), 'inspect', { what: 'jobs' })['data'];
  expect(jobs).toMatchObject([{ waiting: { reason: 'time', until: bench.wall + 2 * HOUR } }]);
});

test('after any changes of the clock and restarts, a daily schedule does not stall', () => {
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
      // The last cron time before the recorded one is not repeated, and a day can have 25 hours.
      expect(next - bench.wall).toBeLessThanOrEqual('cron' in timing ? 2 * DAY + HOUR : DAY);
      runs();
      const { revision } = view();
      bench.pass(next - bench.wall + 20);
      expect(view().revision).toBe(revision + 1);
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

test("a schedule's start_at stays when the clock is set back", () => {
  const startAt = new CoreBench().wall + 30 * DAY;
  const { bench, view, jump } = host({ cron: '30 3 * * *', start_at: startAt });
  const { next_at: next } = view();
  jump(-HOUR);
  bench.crash();
  expect(view().next_at).toBe(next);
  expect(next).toBeGreaterThanOrEqual(startAt);
});

test('a schedule makes up for a missed firing although its last job died with the host', () => {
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

test.each([
  ['is off', true],
  ['is off', false],
  ['sleeps', false],
])(
  'after a wrong year an interval fires daily on a host that %s at night (corrected at a start: %s)',
  (night, isDown) => {
    const { bench, runs, jump } = host({ every: { hours: 24 } });
    runs();
    jump(365 * DAY);
    runs();
    if (isDown) bench.crash(0, -365 * DAY);
    else jump(-365 * DAY);
    for (let day = 0; day < 4; day++) {
      bench.pass(8 * HOUR);
      expect(runs()).toBe(0);
      if (night === 'sleeps') jump(16 * HOUR);
      else bench.crash(16 * HOUR);
      bench.pass(20);
      expect(runs()).toBe(1);
    }
  },
);
