/** A job finds the right list of its gateway jobs, also if its broker does not answer at once. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { localJob, localJobIn } from './local-job.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'local-job-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const cancelledBy = (by) => ({
  call: async () => ({ status: 200, body: { state: 'Cancelled', cancel: { why: 'cancelled', by } } }),
});

/** Starts a step in a new process, whose first request to the broker fails with `code`. */
async function start(round, code?, signal = new AbortController().signal) {
  const read = vi.fn(async (id) => (id === 'root' ? { max_attempts: round } : { root: 'root', step_path: ['a'] }));
  if (code !== undefined) read.mockRejectedValueOnce({ code });
  return localJobIn(await localJob({ jobId: 'step', signal }, read, () => folder)).openJobs;
}

test('a cancel holds until the owner retries the job, although the broker was down at its start', async () => {
  (await start(1, 'not_running')).add('sent');
  await expect((await start(1, 'unavailable')).settle(cancelledBy('operator'), {})).rejects.toThrow('operator');
  await expect((await start(2, 'request_timeout')).settle(cancelledBy('operator'), {})).resolves.toBeUndefined();
});

test("the sender's own cancel after a late answer of the broker is not taken for the operator's", async () => {
  (await start(1)).add('sent');
  await (await start(1, 'not_running')).end(cancelledBy('sender'), 'sent', {}, 'sender');
  await expect((await start(1)).settle(cancelledBy('sender'), {})).resolves.toBeUndefined();
});

test('the wait for the broker ends with the job, and a refusal leaves no list', async () => {
  await expect(start(1, 'not_running', AbortSignal.abort(new Error('stopped')))).rejects.toThrow('stopped');
  (await start(1, 'not_found')).add('sent');
  expect(readdirSync(folder)).toEqual([]);
});
