/** Tay's availability gates, decided by the core alone. */
import { expect, test } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

const DOWN = { type: 'DependencyUnavailable', message: 'the API is down' };
const keyed = (more = {}) => ({ options: { availability_key: 'api', ...more } });

/** One job has found the service down, and two others of its key are due. */
function outage() {
  const bench = new CoreBench();
  const client = bench.client();
  const ids = [{ submission_id: 'probe' }, { queue: 'other' }, {}].map((more) =>
    bench.enqueue(client, 't', {}, keyed(more)),
  );
  const worker = bench.plainWorker(['t'], { max_concurrency: 1 });
  bench.request(worker, 'failed', { ...bench.execute(worker), error: DOWN });
  const states = (asking = client) => ids.map((id) => bench.status(asking, id).state);
  return { bench, client, worker, ids, states };
}

test('one job probes with growing pauses and without retries, others go on, and its success ends the outage', () => {
  const { bench, client, worker, ids, states } = outage();
  const other = bench.enqueue(client, 't', {}, keyed({ availability_key: 'mail' }));
  bench.request(worker, 'failed', { ...bench.execute(worker), error: { type: 'ValueError' } });
  expect(bench.status(client, other).state).toBe('discarded');
  for (const pauseMs of [1000, 2000, 4000]) {
    bench.enqueue(client, 't', {}, keyed({ submission_id: 'probe' }));
    bench.pass(pauseMs - 100);
    expect(states()).toEqual(['retryable', 'scheduled', 'scheduled']);
    bench.pass(pauseMs / 4 + 100);
    expect(states()).toEqual(['executing', 'scheduled', 'scheduled']);
    bench.request(worker, pauseMs < 4000 ? 'failed' : 'succeeded', { ...bench.execute(worker), error: DOWN });
  }
  expect(states()).toEqual(['completed', 'executing', 'available']);
  expect(bench.status(client, ids[0]).attempt).toBe(1);
});

test('an outage survives a restart, and a new job ends it for good', () => {
  const { bench, ids, states } = outage();
  bench.crash();
  let client = bench.client();
  bench.plainWorker(['t'], { max_concurrency: 3 });
  expect(states(client)).toEqual(['retryable', 'scheduled', 'scheduled']);
  expect(bench.enqueue(client, 't', {}, keyed({ submission_id: 'probe' }))).toBe(ids[0]);
  expect(bench.request(client, 'inspect', { what: 'job', id: ids[1] }).data.waiting).toMatchObject({ jobs: [ids[0]] });
  bench.crash();
  bench.enqueue(bench.client(), 'unserved', {}, keyed());
  bench.crash();
  client = bench.client();
  bench.plainWorker(['t'], { max_concurrency: 3 });
  expect(states(client)).toEqual(['executing', 'executing', 'executing']);
});

test('when the probe is cancelled, the next job probes', () => {
  const { bench, client, ids, states } = outage();
  bench.plainWorker(['t'], { max_concurrency: 3 });
  bench.request(client, 'cancel', { job_id: ids[0] });
  expect(states()).toEqual(['cancelled', 'executing', 'scheduled']);
});

test.each([
  [undefined, { state: 'discarded' }],
  ['infinity', { state: 'retryable', max_attempts: 65_535 }],
])('without a key it is an ordinary failure, with retries %s', (retries, expected) => {
  const bench = new CoreBench();
  const client = bench.client();
  const worker = bench.plainWorker(['t']);
  const id = bench.enqueue(client, 't', {}, { options: { retries } });
  bench.request(worker, 'failed', { ...bench.execute(worker), error: DOWN });
  expect(bench.status(client, id)).toMatchObject({ attempt: 1, ...expected });
});
