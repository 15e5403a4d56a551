/** A job finds the right list of its gateway jobs, also if its broker does not answer at once. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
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

const ORDER = { executionId: 'e', stepId: 'main' };
const send = (openJobs, call = async () => ({ status: 201, body: { id: 'sent', state: 'Queued' } })) =>
  openJobs.create({ call }, ORDER, 'work#2', {});
const isNoted = () =>
  readdirSync(folder).some((name) => !name.includes('.') && readFileSync(join(folder, name)).includes('sent'));
const sendAndNote = async (openJobs) => {
  await send(openJobs);
  await vi.waitUntil(isNoted, 30_000);
};
/** A gateway whose only job was cancelled by a caller who did not say who it is. */
const withCancelled = (other) => {
  const job = { id: 'sent', ...ORDER, purpose: 'work#2', ...other, state: 'Cancelled', cancel: { why: 'cancelled' } };
  return { call: async (_, path) => ({ status: 200, body: path.includes('?') ? { jobs: [job] } : job }) };
};

/** Starts a step in a new process, whose first request to the broker fails with `code`. */
async function start(round, code?, signal = new AbortController().signal) {
  const read = vi.fn(async (id) => (id === 'root' ? { max_attempts: round } : { root: 'root', step_path: ['a'] }));
  if (code !== undefined) read.mockRejectedValueOnce({ code });
  return localJobIn(await localJob({ jobId: 'step', signal }, read, () => folder)).openJobs;
}

test('a cancel holds until the owner retries the job, although the broker was down at its start', async () => {
  await sendAndNote(await start(1, 'not_running'));
  await expect((await start(1, 'unavailable')).settle(cancelledBy('operator'), {})).rejects.toThrow('operator');
  await expect((await start(2, 'request_timeout')).settle(cancelledBy('operator'), {})).resolves.toBeUndefined();
});

test("the sender's own cancel after a late answer of the broker is not taken for the operator's", async () => {
  await sendAndNote(await start(1));
  await (await start(1, 'not_running')).end(cancelledBy('sender'), 'sent', {}, 'sender');
  await expect((await start(1)).settle(cancelledBy('sender'), {})).resolves.toBeUndefined();
});

test('an order without a reply is found again, and no other job is taken for it', async () => {
  const openJobs = await start(1);
  await expect(send(openJobs, () => Promise.reject(new Error('away')))).rejects.toThrow('away');
  for (const each of [openJobs, await start(1)])
    await expect(each.settle(withCancelled(), {})).rejects.toThrow('operator');
  for (const other of [{ purpose: 'work' }, { stepId: 'other' }, { executionId: 'other' }])
    await expect((await start(1)).settle(withCancelled(other), {})).resolves.toBeUndefined();
});

test('the wait for the broker ends with the job, and a refusal leaves no list', async () => {
  await expect(start(1, 'not_running', AbortSignal.abort(new Error('stopped')))).rejects.toThrow('stopped');
  await send(await start(1, 'not_found'));
  expect(readdirSync(folder)).toEqual([]);
});

test("a job's key stays the same until its owner retries it, and differs from that of every other job", async () => {
  const keyOf = async (jobId, views) => {
    const job = { jobId, signal: new AbortController().signal };
    return localJobIn(
      await localJob(
        job,
        async (id) => views[id] ?? {},
        () => folder,
      ),
    ).jobKey;
  };
  const root = { max_attempts: 3, created_at: 1 };
  const step = (name) => ({ root: 'a', step_path: [name], created_at: Math.random() });
  const keys = [
    await keyOf('a', { a: root }),
    await keyOf('b', { b: root }),
    await keyOf('a', { a: { ...root, retried_at: 1_000 } }),
    await keyOf('a', { a: { ...root, created_at: 2 } }),
    await keyOf('s', { a: root, s: step('one') }),
    await keyOf('s', { a: root, s: step('two') }),
  ];
  expect(new Set(keys).size).toBe(keys.length);
  expect(await keyOf('a', { a: { ...root, attempt: 2 } })).toBe(keys[0]);
  expect(await keyOf('another id', { a: root, 'another id': step('one') })).toBe(keys[4]);
  expect(await keyOf('unknown', {})).toBeUndefined();
});
