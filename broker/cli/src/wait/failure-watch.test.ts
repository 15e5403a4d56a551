import { expect, it } from 'vitest';
import { Failures } from './failure-watch.js';

const BENCHMARK = { task: 'reelhost.benchmark.run.v1', queue: 'bencher' };
const job = (id, state, more = {}) => ({ id, task: 't', queue: 'q', state, created_at: 5, completed_at: 9, ...more });
const failed = (id, more = {}) => job(id, 'discarded', { failure: 'no room', errors: [{ type: 'full' }], ...more });
const broker = (...jobs) => ({
  inspect: async (_, { id }) => ({ data: jobs.filter((each) => each.id === id), nextCursor: null }),
});
const push = (ids, counts) => ({ done: 0, failed: 0, cancelled: 0, job_ids: [...ids], session_ids: [], ...counts });

it('remembers the local failures that match, until a retry succeeds', async () => {
  const failures = new Failures({ keys: ['t'], since: 5 });
  const others = [failed('c', { task: 'u' }), failed('d', { created_at: 4 }), failed('e', BENCHMARK)];
  const client = broker(failed('a'), job('b', 'cancelled'), ...others, job('f', 'completed'));
  await failures.add(client, push('abcdef', { failed: 4, cancelled: 1, done: 1 }));
  expect([...failures.ends.values()]).toMatchObject([
    { id: 'a', state: 'failed', error: { type: 'full', message: 'no room' } },
    { id: 'b', state: 'cancelled' },
  ]);
  await failures.add(broker(), push('a', { done: 1 }));
  expect([...failures.ends.keys()]).toEqual(['b']);
});

it('remembers only the failures whose name contains the text of --find', async () => {
  const failures = new Failures({ find: 'ROME/' });
  const client = broker(failed('a', { name: 'rome/1.jpg' }), failed('b', { name: 'oslo/1.jpg' }));
  await failures.add(client, push('ab', { failed: 2 }));
  expect([...failures.ends.keys()]).toEqual(['a']);
});

it.each([
  [{}, job('a', 'completed'), true],
  [{}, failed('a', BENCHMARK), false],
  [{ keys: ['t'] }, job('a', 'completed'), false],
  [{ find: 'rome' }, job('a', 'completed'), false],
])('infers from the counts whether a removed job failed: %j, %j', async (filter, kept, hasUnread) => {
  const failures = new Failures(filter);
  await failures.add(broker(kept), push('ab', { done: 1, failed: 1 }));
  expect(failures.hasUnread).toBe(hasUnread);
});
