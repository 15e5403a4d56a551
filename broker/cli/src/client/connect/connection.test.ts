import fc from 'fast-check';
import { expect, it } from 'vitest';
import { findEntries, readActivity, readFailedRuns, readHistory } from '../jobs/history.js';
import { readSchedules } from '../jobs/schedule-list.js';
import { inspect } from './connection.js';

const answering = (data) => ({ inspect: async () => ({ data, nextCursor: null }) });

it('keeps the members of a newer broker, and adds no optional one to a reply', async () => {
  const { data } = await inspect(answering({ in_flight: 2, future: [1], journal: { lost: 'x' } }), 'stats');
  expect(data).toMatchObject({ in_flight: 2, future: [1], journal: { lost: 'x', jobs: {}, degraded: null } });
  expect(data).not.toHaveProperty('awaited_tasks');
});

it('reads any reply without throwing', async () => {
  const names = 'id task state session progress waiting errors created_at completed_at next_at until labels'.split(' ');
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, true, '', 'open', 1, 1e300),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(fc.constantFrom(...names), tie('value')),
    ),
  }));
  const property = fc.asyncProperty(value, async (data) => {
    const broker = answering(data);
    await Promise.all([readHistory(broker, { limit: 5 }), findEntries(broker, 'abcd'), readSchedules(broker)]);
    await readActivity(broker, 0, (await inspect(broker, 'stats')).data);
    expect((await inspect(broker, 'resources')).data.host.holders).toEqual([]);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

it('finds the newest failed runs, although sessions are listed by id', async () => {
  const labels = (id) => ({ jobId: id, closeReason: 'owner_stopped' });
  const sessions = ['a', 'b', 'c'].map((id, at) => ({ session_id: id, closed_at: at + 1, labels: labels(id) }));
  const jobsOf = (id) => [{ id: `${id}1`, session_id: id, session: { labels: labels(id) } }];
  const broker = {
    inspect: async (what, { id }) => ({ data: what === 'sessions' ? sessions : jobsOf(id), nextCursor: null }),
  };
  expect((await readFailedRuns(broker, 0, 2)).map(({ id }) => id)).toEqual(['c', 'b']);
});
