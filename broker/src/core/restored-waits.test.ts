/** Waits after a restart of the broker, during which the wall clock may have been set back. */
import { expect, test } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

const DAY_MS = 86_400_000;

/** Restarts the broker, and checks that the job starts after exactly `waitMs`. */
function expectStart(bench: CoreBench, downMs: number, setBackMs: number, waitMs: number): void {
  bench.crash(downMs, downMs - setBackMs);
  const worker = bench.worker(['t']);
  bench.pass(waitMs - 10);
  expect(bench.has(worker, 'execute')).toBe(false);
  bench.pass(10);
  expect(bench.has(worker, 'execute')).toBe(true);
}

test.each([
  ['goes on where it was', 0, 600],
  ['is at most the longest backoff if the clock was set back', DAY_MS, 75_000],
])('after a restart, the wait for a retry %s', (_, setBackMs, waitMs) => {
  const bench = new CoreBench();
  const worker = bench.worker(['t']);
  bench.enqueue(bench.client(), 't', { retries: 1 });
  bench.request(worker, 'failed', { ...bench.execute(worker), error: { type: 'boom', message: 'no luck' } });
  expectStart(bench, 400, setBackMs, waitMs);
});

test.each([
  ['goes on where it was', 0, 100_000],
  ['is at most its own length if the clock was set back', DAY_MS, 120_000],
])('after a restart, a delay %s', (_, setBackMs, waitMs) => {
  const bench = new CoreBench();
  bench.enqueue(bench.client(), 't', { delay: 120 });
  expectStart(bench, 20_000, setBackMs, waitMs);
});

test('a chosen time follows the wall clock', () => {
  const bench = new CoreBench();
  bench.enqueue(bench.client(), 't', { run_at: bench.wall + 120_000 });
  expectStart(bench, 20_000, 60_000, 160_000);
});
