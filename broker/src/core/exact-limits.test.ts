/** Each limit of the core at its exact value, and what is counted against it: after a job's end and after a restart. */
import { expect, test, vi } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

/** An object whose JSON text has this many bytes. */
const sized = (bytes: number) => ({ a: 'x'.repeat(bytes - 8) });
const LIMITS = { maxArgsBytes: 100, extensionMaxArgsBytes: 200, maxResultBytes: 100, extensionMaxResultBytes: 200 };
const KINDS = [
  ['Tay v1', { extensions: [] }, 100],
  ['the extension', {}, 200],
] as const;

test.each(KINDS)('arguments and results may have exactly the limit of %s', (_, hello, limit) => {
  const bench = new CoreBench(LIMITS);
  const client = bench.client(hello);
  const enqueue = (bytes: number) => bench.request(client, 'enqueue', { task: 'other', args: sized(bytes) }).type;
  expect([enqueue(limit), enqueue(limit + 1)]).toEqual(['enqueued', 'error']);
  const worker = bench.worker(['t'], hello);
  const states = [limit, limit + 1].map((bytes) => {
    const id = bench.enqueue(client, 't');
    bench.request(worker, 'succeeded', { ...bench.execute(worker), result: sized(bytes) });
    return bench.status(client, id).state;
  });
  expect(states).toEqual(['completed', 'discarded']);
});

test('unfinished jobs are limited exactly, also after a restart, and a finished one frees capacity', () => {
  const bench = new CoreBench({ maxLiveJobs: 2 });
  const enqueue = () => bench.request(bench.client(), 'enqueue', { task: 't', args: {} });
  const [first, ...others] = [enqueue(), enqueue(), enqueue()];
  expect(others.map(({ type }) => type)).toEqual(['enqueued', 'error']);
  bench.crash();
  expect(enqueue().type).toBe('error');
  bench.request(bench.client(), 'cancel', { job_id: first.job_id });
  expect(enqueue().type).toBe('enqueued');
  expect(bench.request(bench.client(), 'retry', { job_id: first.job_id }).error).toMatchObject({ code: 'capacity' });
});

test('secrets count until their job ends, also those that are sent again after a restart', () => {
  const bench = new CoreBench({ maxSecretsHeld: 100 });
  const job = { task: 't', args: { url: 'reelhost-secret:s' }, secrets: { s: 'x'.repeat(99) } };
  const enqueue = (id: string) => bench.request(bench.client(), 'enqueue', { ...job, options: { submission_id: id } });
  const cancel = ({ job_id }) => bench.request(bench.client(), 'cancel', { job_id });
  const first = enqueue('a');
  expect(enqueue('b').type).toBe('error');
  cancel(first);
  expect(enqueue('b').type).toBe('enqueued');
  bench.crash();
  const again = enqueue('b');
  expect([again.type, enqueue('c').type]).toEqual(['enqueued', 'error']);
  cancel(again);
  expect(enqueue('c').type).toBe('enqueued');
});

test('sessions are limited exactly, and a closed one frees capacity', () => {
  const bench = new CoreBench({ maxSessions: 2 });
  const client = bench.client();
  const open = (id: string) => bench.request(client, 'open_session', { session_id: id, task: 't' }).type;
  expect(['a', 'b', 'c', 'a'].map(open)).toEqual(['session_opened', 'session_opened', 'error', 'session_opened']);
  bench.request(client, 'close_session', { session_id: 'a' });
  expect(open('c')).toBe('session_opened');
});

test('restored arguments count towards the memory for arguments', () => {
  const bench = new CoreBench({ residentArgsBytes: 20_000 });
  const enqueue = (task: string, bytes: number) => bench.enqueue(bench.client(), task, {}, { args: sized(bytes) });
  for (let n = 0; n < 100; n++) enqueue('unserved', 100);
  bench.crash();
  enqueue('fits', 10_000);
  enqueue('over', 10_000);
  const reads = vi.spyOn(bench.journal, 'readArgs');
  bench.execute(bench.worker(['fits']));
  expect(reads).not.toHaveBeenCalled();
  bench.execute(bench.worker(['over']));
  expect(reads).toHaveBeenCalled();
});
