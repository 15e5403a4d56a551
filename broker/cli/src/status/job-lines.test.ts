import { expect, it } from 'vitest';
import { readActivity } from '../client/history.js';
import { jobLines } from './job-lines.js';

it.each([
  [99, '99 failed today'],
  [150, '100+ failed today'],
])('shows %i failed jobs as "%s"', async (total, text) => {
  const failed = Array.from({ length: total }, (_, at) => ({ id: `${at}`, task: 't', queue: 'q', completed_at: 5 }));
  const inspect = async (_, { state }) => ({ data: state === 'failed' ? failed : [], nextCursor: null });
  const activity = await readActivity({ inspect }, 1, { awaited_tasks: [] });
  expect(jobLines({ broker: { activity }, bridge: {}, bencher: {} }, {}).at(-1)).toContain(` ${text}`);
});
