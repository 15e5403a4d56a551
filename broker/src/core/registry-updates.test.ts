import { expect, it } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

/** A subscriber whose first update announces that the task `a` is withdrawn. No time has passed since. */
function withdrawnTask() {
  const bench = new CoreBench();
  const executor = bench.worker(['a', 'b', 'c', 'd']);
  const subscriber = bench.client();
  bench.request(subscriber, 'watch_registry');
  const withdraw = (task) => bench.request(executor, 'unregister_tasks', { tasks: [task] });
  const updates = () => {
    const lists = [];
    while (bench.has(subscriber, 'registry_changed'))
      lists.push(Object.keys(bench.take(subscriber, 'registry_changed').runtimes[0].tasks));
    return lists;
  };
  withdraw('a');
  return { bench, withdraw, updates };
}

it('announces a withdrawn task in the same commit batch, and only once', () => {
  const { bench, updates } = withdrawnTask();
  expect(updates()).toEqual([['b', 'c', 'd']]);
  bench.pass(1_000);
  expect(updates()).toEqual([]);
});

it('combines the changes of the next 250 ms into one update', () => {
  const { bench, withdraw, updates } = withdrawnTask();
  bench.pass(1);
  updates();
  withdraw('b');
  withdraw('c');
  bench.pass(248);
  expect(updates()).toEqual([]);
  bench.pass(2);
  expect(updates()).toEqual([['d']]);
});
