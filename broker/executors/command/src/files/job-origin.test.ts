import { expect, it, vi } from 'vitest';
import { submittedAt } from './job-origin.js';

vi.mock('@reelhost/sdk', () => {
  const jobs = {
    script: { created_at: 1 },
    outer: { created_at: 2, parent: 'script' },
    inner: { created_at: 3, parent: 'outer' },
    plain: { created_at: 4 },
  };
  const client = { inspect: async (_what, { id }) => ({ data: jobs[id] }), close: async () => undefined };
  return { BrokerClient: { connect: async () => client } };
});

it('dates a step by its outermost script, because each attempt asks for the step anew', async () => {
  expect([await submittedAt(undefined, 'inner'), await submittedAt(undefined, 'plain')]).toEqual([1, 4]);
});
