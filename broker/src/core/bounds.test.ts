/** What must not grow for ever, must not harm others, or must not be left behind: decided by the core alone. */
import { submissionJobId } from '@reelhost/protocol';
import { expect, test, vi } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';
import { Journal } from '../journal/journal.js';
import { measureSecrets, putSecrets } from './jobs/secret-placeholders.js';
import { Heap } from './model/heap.js';
import { Deadlines } from './model/timers.js';

/** How many entries of maps and sets `work` iterates over. */
function iterationsOf(work: () => void): number {
  const prototypes = [new Map().keys(), new Set().keys()].map((iterator) => Object.getPrototypeOf(iterator));
  const originals = prototypes.map(({ next }) => next);
  let count = 0;
  for (const prototype of prototypes) {
    const { next } = prototype;
    prototype.next = function () {
      count++;
      return next.call(this);
    };
  }
  try {
    work();
    return count;
  } finally {
    for (const [at, prototype] of prototypes.entries()) prototype.next = originals[at];
  }
}

test('a new definition drops a firing that waits for the last job, and fires at its own time', () => {
  const bench = new CoreBench();
  const client = bench.client();
  const worker = bench.worker(['t'], { max_concurrency: 5 });
  const declare = (fields: Record<string, unknown>) =>
    bench.request(client, 'schedule', { task: 't', declaration_id: 'd', overlap: 'queue', ...fields });
  declare({ every: { seconds: 1 } });
  bench.pass(2500);
  const first = bench.execute(worker);
  declare({ every: { hours: 1 }, delay: 3600 });
  bench.request(worker, 'succeeded', { ...first, result: null });
  bench.pass(60_000);
  expect(bench.has(worker, 'execute')).toBe(false);
  bench.pass(3_600_000);
  expect(bench.has(worker, 'execute')).toBe(true);
});

test('cancelled schedules do not use up the limit, and only the latest are remembered, restart or not', () => {
  const bench = new CoreBench({ maxSchedules: 3, endedSchedules: 2 });
  let client = bench.client();
  const declare = (id: string) =>
    bench.request(client, 'schedule', { task: 't', every: { days: 1 }, delay: 60, declaration_id: id }).type;
  const cancel = (id: string) => bench.request(client, 'cancel_schedule', { schedule_id: id }).type;
  for (let n = 0; n < 10; n++) {
    expect(declare(`s${n}`)).toBe('scheduled');
    expect(cancel(`s${n}`)).toBe('schedule_cancelled');
  }
  expect(cancel('s9')).toBe('schedule_cancelled');
  expect(cancel('s7')).toBe('error');
  bench.crash();
  client = bench.client();
  expect(bench.request(client, 'inspect', { what: 'schedules' })['data']).toHaveLength(2);
  expect(['a', 'b', 'c', 'd'].map(declare)).toEqual(['scheduled', 'scheduled', 'scheduled', 'error']);
  expect(declare('s9')).toBe('error');
});

test('cancelled deadlines leave nothing behind, however far away they are', () => {
  const deadlines = new Deadlines<number>();
  deadlines.add(5_000_000, -1);
  for (let n = 0; n < 100_000; n++) deadlines.cancel(deadlines.add(86_400_000 + n * 10, n), n);
  expect(deadlines.buckets).toBeLessThan(10_000);
  expect(deadlines.next()).toBe(5_000_000);
  expect(deadlines.take(90_000_000)).toEqual([-1]);
  expect(deadlines.next()).toBeNull();
});

test('deadlines that are far away do not slow down the near ones, and all come in order', () => {
  const deadlines = new Deadlines<number>();
  const steps = iterationsOf(() => {
    for (let n = 20_000; n > 0; n--) deadlines.add(86_400_000 + n * 10, n);
    for (let n = 0; n < 50_000; n++) deadlines.cancel(deadlines.add(n * 10, -n), -n);
  });
  expect(steps).toBeLessThan(5 * 70_000);
  expect(deadlines.take(86_400_000 + 100_000)).toEqual(Array.from({ length: 10_000 }, (_, n) => n + 1));
  expect(deadlines.next()).toBe(86_400_000 + 100_010);
});

test('the heap behind deadlines and lanes touches few of its items for each one', () => {
  let touched = 0;
  const items = new Proxy([], {
    get(target, key) {
      touched++;
      return target[key];
    },
  });
  const heap = new Heap<number>((a, b) => a < b, items);
  for (let n = 1024; n > 0; n--) heap.push(n);
  for (let n = 1; n <= 1024; n++) expect(heap.pop()).toBe(n);
  // Ten levels with a few reads each. A sorted list would need 512 for each item.
  expect(touched / 1024).toBeLessThan(100);
});

test('jobs that are cancelled at once do not take the memory of later ones', () => {
  const bench = new CoreBench({ residentArgsBytes: 0, recentBytes: 100_000 });
  const client = bench.client();
  for (let n = 0; n < 50; n++) {
    const options = { submission_id: `s${n}` };
    bench.send(client, 'enqueue', { task: 't', args: { text: 'x'.repeat(5000) }, options });
    bench.send(client, 'cancel', { job_id: submissionJobId(`s${n}`) });
    bench.turn();
  }
  const worker = bench.worker(['t']);
  const id = bench.enqueue(client, 't');
  bench.request(worker, 'succeeded', { ...bench.execute(worker), result: null });
  const readsDisk = vi.spyOn(Journal.prototype, 'findJob');
  expect(bench.status(client, id)).toMatchObject({ state: 'completed' });
  expect(readsDisk).not.toHaveBeenCalled();
  readsDisk.mockRestore();
});

test('a job that is cancelled before it is due leaves no timer behind', () => {
  const bench = new CoreBench();
  const client = bench.client();
  for (const options of [{ delay: 1e8 }, { run_at: bench.wall + 1e11 }]) {
    const id = bench.enqueue(client, 't', options);
    expect(bench.wakeIn).not.toBeNull();
    bench.request(client, 'cancel', { job_id: id });
    expect(bench.wakeIn).toBeNull();
  }
});

test('a plain worker is not sent what would make it drop its connection; an executor of the extension is', () => {
  const bench = new CoreBench();
  const client = bench.client();
  const plain = bench.plainWorker(['t'], { max_concurrency: 9 });
  const nested = (levels: number): unknown => (levels === 0 ? 1 : { a: nested(levels - 1) });
  const many = bench.enqueue(client, 't', {}, { args: { list: Array.from({ length: 9990 }, () => 0) } });
  expect(bench.take(plain, 'execute')['job_id']).toBe(many);
  const wide = { list: Array.from({ length: 10_001 }, () => 0) };
  const tooMany = bench.enqueue(client, 't', {}, { args: wide });
  const secret = bench.enqueue(
    client,
    't',
    {},
    { args: { a: 'reelhost-secret:s' }, secrets: { s: 'x'.repeat(400_000) } },
  );
  const deep = bench.enqueue(client, 't', {}, { args: nested(31) });
  expect(bench.take(plain, 'execute')['job_id']).toBe(deep);
  expect(bench.has(plain, 'execute')).toBe(false);
  const able = bench.worker(['t'], { max_concurrency: 9 });
  expect([bench.take(able, 'execute')['job_id'], bench.take(able, 'execute')['job_id']]).toEqual([tooMany, secret]);
});

test('a secret replaces only a whole string value, and the growth of the arguments is measured first', () => {
  const args = String.raw`{"a":"reelhost-secret:s","reelhost-secret:s":1,"b":"x reelhost-secret:s","c":"\\"reelhost-secret:s\\"","d":["reelhost-secret:s","reelhost-secret:t"],"n":1.0}`;
  const secrets = { s: 'https://h/?a="1"' };
  const put = putSecrets(args, secrets);
  expect(put).toBe(
    String.raw`{"a":"https://h/?a=\"1\"","reelhost-secret:s":1,"b":"x reelhost-secret:s","c":"\\"reelhost-secret:s\\"","d":["https://h/?a=\"1\"","reelhost-secret:t"],"n":1.0}`,
  );
  expect(measureSecrets(args, secrets)).toEqual({ held: 17, growth: Math.max(0, put.length - args.length) });
});

test('secrets are refused if they make the arguments too large, or exceed the limit for all secrets', () => {
  const bench = new CoreBench({ maxSecretsHeld: 1000 });
  const client = bench.client();
  const bomb = {
    args: { a: Array.from({ length: 5000 }, () => 'reelhost-secret:s') },
    secrets: { s: 'x'.repeat(1000) },
  };
  expect(bench.request(client, 'enqueue', { task: 't', ...bomb })).toMatchObject({
    error: { code: 'capacity', reason: 'args_bytes' },
  });
  const more = { args: { a: 'reelhost-secret:s' }, secrets: { s: 'x'.repeat(1000) } };
  const id = bench.enqueue(client, 't', {}, more);
  expect(bench.request(client, 'enqueue', { task: 't', ...more })).toMatchObject({
    error: { code: 'capacity', reason: 'secrets' },
  });
  bench.request(client, 'cancel', { job_id: id });
  bench.enqueue(client, 't', {}, more);
});

test('args are measured in bytes, not in characters', () => {
  const bench = new CoreBench();
  const plain = bench.client({ extensions: [] });
  const args = { text: '\u6f22'.repeat(90_000) };
  expect(bench.request(plain, 'enqueue', { task: 't', args })).toMatchObject({ error: { code: 'capacity' } });
});

test('a session whose directory cannot be created takes no job, and reopening creates a missing directory', () => {
  const bench = new CoreBench();
  let client = bench.client();
  const open = () => bench.request(client, 'open_session', { session_id: 's1', task: 't' }).type;
  bench.noDirectories = true;
  const job = { task: 't', args: {}, session_id: 's1', options: { submission_id: 'a' } };
  bench.send(client, 'open_session', { session_id: 's1', task: 't' });
  bench.send(client, 'enqueue', job);
  bench.turn();
  expect(bench.take(client, 'error')).toMatchObject({ error: { code: 'unavailable' } });
  expect(bench.take(client, 'error')).toMatchObject({ error: { code: 'session_not_found' } });
  bench.noDirectories = false;
  expect(open()).toBe('session_opened');
  bench.directories.clear();
  bench.crash();
  client = bench.client();
  expect(open()).toBe('session_opened');
  expect(bench.directories.has('s1')).toBe(true);
});

test('an idempotent op of a pinned session ends with the session when its runtime does not reconnect', () => {
  const bench = new CoreBench();
  const client = bench.client();
  bench.request(client, 'open_session', { session_id: 's1', task: 't' });
  bench.alive.add(7);
  const worker = bench.worker(['t'], { pid: 7 }, { t: { idempotent: true } });
  const id = bench.enqueue(client, 't', {}, { session_id: 's1' });
  bench.execute(worker);
  bench.disconnect(worker);
  bench.pass(15_500);
  expect(bench.request(client, 'inspect', { what: 'session', id: 's1' })).toMatchObject({ data: { state: 'lost' } });
  expect(bench.status(client, id)).toMatchObject({ state: 'discarded', errors: [{ type: 'executor_lost' }] });
});

test('a job that is cancelled while its executor is disconnected counts as stopped only if the process is gone', () => {
  const bench = new CoreBench();
  const client = bench.client();
  for (const alive of [true, false]) {
    bench.alive.add(7);
    const worker = bench.worker(['t'], { pid: 7, runtime_id: 'w' });
    const id = bench.enqueue(client, 't');
    bench.execute(worker);
    bench.disconnect(worker);
    if (!alive) bench.alive.delete(7);
    expect(bench.request(client, 'cancel', { job_id: id, wait_ms: 1000 })).toMatchObject({
      type: 'cancelled',
      stopped: !alive,
    });
  }
});

test('an executor with oversized declarations is listed without its tasks, and its tasks are limited', () => {
  const bench = new CoreBench({ maxTasksPerPeer: 300 });
  const client = bench.client();
  bench.worker(['small'], { runtime_id: 'a' });
  const greedy = bench.worker([], { runtime_id: 'b' });
  const register = (from: number, count: number) => {
    const tasks = Array.from({ length: count }, (_, n) => `t${from + n}`);
    const attributes = { text: 'x'.repeat(16_000) };
    return bench.request(greedy, 'register_tasks', {
      tasks,
      declarations: Object.fromEntries(tasks.map((task) => [task, { attributes }])),
    });
  };
  expect(register(0, 256)).toMatchObject({ type: 'tasks_registered' });
  expect(register(0, 256)).toMatchObject({ type: 'tasks_registered' });
  expect(register(256, 45)).toMatchObject({ error: { code: 'invalid_tasks' } });
  expect(bench.request(client, 'watch_registry')).toMatchObject({
    runtimes: [
      { runtime_id: 'a', tasks: { small: {} } },
      { runtime_id: 'b', tasks: {}, tasks_omitted: 256 },
    ],
  });
});

test("an executor that was disconnected at its job's time limit is asked to stop when it reconnects", () => {
  const bench = new CoreBench();
  const client = bench.client();
  const hello = { pid: 7, runtime_id: 'w' };
  bench.alive.add(7);
  const worker = bench.worker(['t'], hello);
  const id = bench.enqueue(client, 't', { timeout_ms: 1000 });
  const ids = bench.execute(worker);
  bench.disconnect(worker);
  bench.pass(1500);
  const back = bench.worker(['t'], { ...hello, resume: [{ ...ids, job_id: id, state: 'running' }] });
  expect(bench.take(back, 'cancel_execution')).toMatchObject({ ...ids, reason: 'timeout' });
  bench.request(back, 'failed', { ...ids, error: { type: 'cancelled' } });
  expect(bench.status(client, id)).toMatchObject({ state: 'discarded', errors: [{ code: 5 }] });
});

test('unfinished jobs are listed page by page without reading the history', () => {
  const bench = new CoreBench();
  const client = bench.client();
  const ids = [1, 2, 3].map(() => bench.enqueue(client, 't'));
  const page = (cursor?: unknown) =>
    bench.request(client, 'inspect', { what: 'jobs', state: 'available', limit: 2, cursor });
  const first = page();
  expect(first).toMatchObject({ data: [{ id: ids[2] }, { id: ids[1] }], next_cursor: expect.any(String) });
  expect(page(first['next_cursor'])).toMatchObject({ data: [{ id: ids[0] }], next_cursor: null });
});

test('an unreadable report ends its job at the third resumed connection, and no other job', () => {
  const bench = new CoreBench();
  bench.alive.add(7);
  const client = bench.client();
  const hello = { runtime_id: 'foreign', pid: 7, max_concurrency: 2 };
  let worker = bench.worker(['t'], hello);
  const jobs = [bench.enqueue(client, 't'), bench.enqueue(client, 't')];
  const owed = jobs.map((job_id) => ({ ...bench.execute(worker), job_id, state: 'finished' }));
  bench.garble(worker);
  const wanted: unknown[] = [];
  for (let round = 0; round < 4; round++) {
    worker = bench.worker(['t'], { ...hello, resume: owed });
    const resume = bench.greetings.get(worker)?.['resume'] as { readonly wanted: boolean }[];
    wanted.push(resume.map((entry) => entry.wanted));
    if (round < 3) bench.garble(worker);
  }
  expect(wanted).toEqual([
    [true, true],
    [true, true],
    [true, true],
    [false, true],
  ]); // prettier-ignore
  expect(bench.status(client, jobs[0] as string)).toMatchObject({
    state: 'discarded',
    errors: [{ type: 'result_invalid', message: expect.stringContaining('not JSON') }],
  });
  expect(bench.status(client, jobs[1] as string)).toMatchObject({ state: 'executing' });
});

test('schedules in steps of a millisecond fire a limited number of times in a second', () => {
  const bench = new CoreBench({ maxFirings: 100 });
  const client = bench.client();
  const schedule = { task: 't', every: { seconds: 0.001 }, overlap: 'allow' };
  for (let n = 0; n < 200; n++) expect(bench.request(client, 'schedule', schedule).type).toBe('scheduled');
  bench.pass(3000);
  const { counters } = bench.stats as { counters: { enqueued: number } };
  expect(counters.enqueued).toBeGreaterThanOrEqual(300);
  expect(counters.enqueued).toBeLessThanOrEqual(400);
});

test('the tasks that other executors have declared do not make a job more expensive', () => {
  const bench = new CoreBench();
  for (let n = 0; n < 2; n++) {
    const peer = bench.worker(['t0'], { runtime_id: `many-${n}` });
    for (let at = 0; at < 3840; at += 256) {
      const tasks = Array.from({ length: 256 }, (_, more) => `${n}.${at + more}`);
      bench.send(peer, 'register_tasks', { tasks });
    }
  }
  const client = bench.client();
  const worker = bench.worker(['t']);
  const steps = iterationsOf(() => {
    bench.enqueue(client, 't');
    bench.request(worker, 'succeeded', { ...bench.execute(worker), result: null });
  });
  // Each of the others has declared 3,840.
  expect(steps).toBeGreaterThan(0);
  expect(steps).toBeLessThan(1000);
});
