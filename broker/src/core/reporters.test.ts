/** Whose reports count, and what of them survives a restart. */
import { expect, test } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

test.each([
  ['succeeded', { result: 'forged' }],
  ['failed', { error: { type: 'boom', message: 'forged' } }],
  ['interrupted', {}],
])('%s of another connection changes nothing, even with the right ids', (type, fields) => {
  const bench = new CoreBench();
  const [client, worker] = [bench.client(), bench.worker(['t'])];
  const id = bench.enqueue(client, 't');
  const ids = bench.execute(worker);
  bench.request(bench.worker(['other']), type, { ...ids, ...fields });
  expect(bench.status(client, id)).toMatchObject({ state: 'executing' });
  bench.request(worker, 'succeeded', { ...ids, result: 'own' });
  expect(bench.request(client, 'result', { job_id: id })).toMatchObject({ result: 'own' });
});

test('the journal knows when a run was suspended, so that the time does not count after a restart', () => {
  const bench = new CoreBench();
  const worker = bench.worker(['t']);
  bench.enqueue(bench.client(), 't');
  const ids = bench.execute(worker);
  const clock = () => bench.journal.load().jobs[0].execution.clock;
  const { since } = clock();
  const report = (held: boolean) => bench.request(worker, 'progress', { ...ids, progress: { stage: 's', held } });
  bench.pass(1_000);
  report(true);
  expect(clock()).toEqual({ since, heldAt: since + 1_000 });
  bench.pass(5_000);
  report(false);
  expect(clock()).toEqual({ since: since + 5_000, heldAt: null });
});
