import { expect, it, vi } from 'vitest';
import { changePriority } from './priority.js';

const setPriority = vi.hoisted(() => vi.fn());
vi.mock('../client/connect/broker-access.js', () => ({ withBroker: (_, use) => use({ setPriority }, {}) }));
vi.mock('../client/jobs/job-ids.js', async (original) => ({
  ...(await original()),
  findJobs: (_, ids) => ids.map((id) => ({ id, from: id })),
}));

it.each([
  ['gateway', 'lower the local jobs: reelhost priority -1 ID'],
  ['bencher', 'the server or program that sent it decides'],
])('a job from %s keeps its priority, and the owner learns what decides', async (from, advice) => {
  await expect(changePriority(['5', from], {})).rejects.toThrow(advice);
  expect(setPriority).not.toHaveBeenCalled();
});
