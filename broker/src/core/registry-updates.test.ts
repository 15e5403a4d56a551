import { expect, it } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

it('hides from subscribers a task that is withdrawn only for the moment in which its job ends', () => {
  const bench = new CoreBench();
  const executor = bench.worker(['a', 'b']);
  const subscriber = bench.client();
  bench.request(subscriber, 'enqueue', { task: 'a', args: {} });
  const ids = bench.execute(executor);
  bench.request(subscriber, 'watch_registry');
  bench.request(executor, 'unregister_tasks', { tasks: ['a'] });
  bench.request(executor, 'succeeded', { ...ids, result: {} });
  bench.request(executor, 'register_tasks', { tasks: ['a'] });
  bench.pass(20);
  expect(Object.keys(bench.take(subscriber, 'registry_changed').runtimes[0].tasks).sort()).toEqual(['a', 'b']);
  expect(bench.has(subscriber, 'registry_changed')).toBe(false);
});
