/**
 * Jobs that wait at their executor, decided by the core alone. docs/reference/executor-protocol.md, Prefetch.
 */
import { expect, it } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

const TASK = 'hash.v1';
const BUSY = { error: { type: 'ServerError', message: 'executor capacity exceeded' } };

function executor(bench: CoreBench, fields: Record<string, unknown> = {}, idempotent = true): number {
  return bench.worker([TASK], { prefetch: 2, ...fields }, { [TASK]: { idempotent } });
}

/** The orders that a connection has received so far. */
function orders(bench: CoreBench, connection: number): Record<string, unknown>[] {
  return (bench.sent.get(connection) ?? []).filter(({ type }) => type === 'execute');
}

/** Enqueues five jobs, and ends the first after `ms`. */
function afterOneJob(bench: CoreBench, connection: number, ms: number): void {
  const client = bench.client();
  for (let n = 0; n < 5; n += 1) bench.enqueue(client, TASK);
  expect(orders(bench, connection).length).toBe(1);
  const order = bench.execute(connection);
  bench.pass(ms);
  bench.request(connection, 'succeeded', { ...order, result: null });
}

it.each([
  ['the last job was quick', 5, {}, true, 3],
  ['the last job was slow', 500, {}, true, 1],
  ['jobs of the task may not run again', 5, {}, false, 1],
  ['the executor has not asked for it', 5, { prefetch: 0 }, true, 1],
  ['the executor speaks plain Tay', 5, { extensions: [] }, true, 1],
])('an executor gets prefetched jobs only if it is safe and useful: %s', (_, ms, fields, idempotent, expected) => {
  const bench = new CoreBench();
  const connection = executor(bench, fields, idempotent);
  afterOneJob(bench, connection, ms);
  expect(orders(bench, connection).length).toBe(expected);
});

it('a free slot elsewhere comes first', () => {
  const bench = new CoreBench();
  const first = executor(bench);
  afterOneJob(bench, first, 5);
  const before = orders(bench, first).length;
  const other = executor(bench, { max_concurrency: 9, prefetch: 0 });
  expect(orders(bench, other).length).toBe(1);
  for (let n = 0; n < 5; n += 1) bench.enqueue(bench.client(), TASK);
  expect([orders(bench, first).length, orders(bench, other).length]).toEqual([before, 6]);
});

it('prefetched jobs that are given back cost no attempt, and no more follow until a job is quick again', () => {
  const bench = new CoreBench();
  const connection = executor(bench);
  afterOneJob(bench, connection, 5);
  const [running, ...waiting] = orders(bench, connection);
  for (const { execution_id, reservation_id } of waiting.reverse()) {
    expect(bench.request(connection, 'failed', { execution_id, reservation_id, ...BUSY })).toMatchObject({
      type: 'accepted',
    });
  }
  expect(orders(bench, connection).length).toBe(3);
  const other = executor(bench);
  expect(orders(bench, other)).toMatchObject([{ job_id: waiting.at(-1)?.['job_id'], attempt: 1 }]);
  const { execution_id, reservation_id } = running ?? {};
  bench.request(connection, 'succeeded', { execution_id, reservation_id, result: null });
  expect(orders(bench, connection).length).toBeGreaterThan(3);
});
