import { expect, it, vi } from 'vitest';
import { BlockedTasks } from './blocked-tasks.js';

const FOR_GPU = { reason: 'resource', resources: ['gpu'] };

function besideModel(resident: string, jobs: { job_id: string }[]) {
  const holders = [{ job_id: '', executor: 'model', resident }];
  const views = () => ({
    resources: { resources: [{ name: 'gpu', capacity: 1, used: 1, holders }] },
    runtimes: [{ name: 'model', in_flight: jobs.length, jobs }],
  });
  const client = { isConnected: true, inspect: async (what) => ({ data: structuredClone(views()[what]) }) };
  const tasks = new BlockedTasks(client, () => undefined);
  return { tasks, block: tasks.watch('ocr') };
}

it('offers a task again when the job on a resident executor ends, although its model stays loaded', async () => {
  const jobs = [{ job_id: 'local' }];
  const { tasks, block } = besideModel('loaded', jobs);
  expect(await block.update(FOR_GPU)).toBe(true);
  block.end();
  await new Promise(setImmediate);
  expect(tasks.names).toEqual(['ocr']);
  jobs.pop();
  await vi.waitFor(() => expect(tasks.names).toEqual([]), { timeout: 20_000 });
}, 30_000);

it.each([
  ['unloading', false],
  ['loading', true],
])('behind another model that is %s, a job is blocked: %s', async (state, isBlocked) => {
  expect(await besideModel(state, []).block.update(FOR_GPU)).toBe(isBlocked);
});
