import { expect, it } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

/** An executor that runs one job, and a subscriber of the registry. */
function busyExecutor() {
  const bench = new CoreBench();
  const executor = bench.worker(['a', 'b', 'c']);
  const subscriber = bench.client();
  bench.request(subscriber, 'enqueue', { task: 'a', args: {} });
  const ids = bench.execute(executor);
  bench.request(subscriber, 'watch_registry');
  const updates = () => {
    const lists = [];
    while (bench.has(subscriber, 'registry_changed'))
      lists.push(Object.keys(bench.take(subscriber, 'registry_changed').runtimes[0].tasks));
    return lists;
  };
  const withdraw = (task) => bench.request(executor, 'unregister_tasks', { tasks: [task] });
  const failJob = () => bench.request(executor, 'failed', { ...ids, error: { message: 'broken', retryable: false } });
  return { bench, withdraw, failJob, updates };
}

it("announces a withdrawn task with the next job's end, and only once", () => {
  const { bench, withdraw, failJob, updates } = busyExecutor();
  withdraw('a');
  failJob();
  expect(updates()).toEqual([['b', 'c']]);
  bench.pass(1_000);
  expect(updates()).toEqual([]);
});

it('combines quick changes into one update while no job ends', () => {
  const { bench, withdraw, updates } = busyExecutor();
  withdraw('a');
  withdraw('b');
  bench.pass(20);
  expect(updates()).toEqual([['c']]);
});

it('keeps 250 ms between two updates, even if a job ends', () => {
  const { bench, withdraw, failJob, updates } = busyExecutor();
  withdraw('a');
  bench.pass(20);
  updates();
  withdraw('b');
  failJob();
  bench.pass(200);
  expect(updates()).toEqual([]);
  bench.pass(100);
  expect(updates()).toEqual([['c']]);
});
