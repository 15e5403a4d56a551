/** `remove` and `watch_ends`. */
import { partsQueue } from '@reelhost/protocol';
import { BENCHMARK_TASK } from '@reelhost/protocol/internal';
import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const host = () => new SharedHost({}, {});
const remove = (h, job_id) => h.ask('remove', { job_id }).error?.reason ?? 'removed';
const cancelled = (h, options = {}, task = 'unserved') => {
  const job_id = h.submit(task, options);
  h.ask('cancel', { job_id });
  return job_id;
};

it('removes a finished job from all lists, and never runs its submission id again', () => {
  const h = host();
  h.executor('t');
  const id = h.submit('t', { submission_id: 'once' });
  h.started();
  expect(remove(h, id)).toBe('unfinished');
  h.finish(id);
  expect([remove(h, id), remove(h, id)]).toEqual(['removed', 'removed']);
  for (const state of [undefined, 'completed']) expect(h.ask('inspect', { what: 'jobs', state }).data).toEqual([]);
  const again = h.ask('enqueue', { task: 't', args: {}, options: { submission_id: 'once' } });
  expect([again.error.code, h.ask('retry', { job_id: id }).error.code]).toEqual(['job_expired', 'not_found']);
  expect(() => h.submit('t', { after: [id] })).toThrow('no longer kept');
  expect(h.started()).toEqual([]);
});

it('keeps a job that a waiting or failed one depends on', () => {
  const h = host();
  h.executor('t');
  const parent = h.submit('t');
  const child = h.submit('unserved', { after: [parent] });
  h.started();
  h.finish(parent);
  expect(remove(h, parent)).toBe('needed');
  h.ask('cancel', { job_id: child });
  expect([parent, child, parent].map((id) => remove(h, id))).toEqual(['needed', 'removed', 'removed']);
});

it('keeps remote work, parts of a job, and a cancelled job that still runs', () => {
  const h = host();
  h.executor('t');
  const stopping = h.submit('t');
  h.started();
  h.ask('cancel', { job_id: stopping });
  h.ask('open_session', { session_id: 's', task: 'unserved' });
  const op = h.submit('unserved', {}, { session_id: 's' });
  h.ask('cancel', { job_id: op });
  expect(remove(h, cancelled(h, { queue: 'bencher' }))).toBe('removed');
  const benchmark = cancelled(h, { queue: 'bencher' }, BENCHMARK_TASK);
  const ids = [op, benchmark, cancelled(h, { queue: partsQueue(stopping) }), stopping];
  expect(ids.map((id) => remove(h, id))).toEqual(['remote', 'remote', 'part', 'still_running']);
});

it('lets no other user of a shared socket remove a job', () => {
  const h = host();
  const job_id = cancelled(h);
  expect(h.request(h.client({ isForeign: true }), 'remove', { job_id }).error.reason).toBe('owner_only');
  expect(h.job(job_id).state).toBe('cancelled');
});

it('reports many ended jobs in one push, and leaves out ops, parts and earlier jobs', () => {
  const h = host();
  cancelled(h);
  h.pass(10);
  const missed = cancelled(h);
  const watcher = h.client();
  h.request(watcher, 'watch_ends', { since: h.job(missed).completed_at });
  h.pass(0);
  expect(h.take(watcher, 'jobs_ended')).toMatchObject({ cancelled: 1, job_ids: [missed] });
  const root = h.submit('unserved');
  for (let n = 0; n < 100; n++) h.submit('unserved', { after: [root] });
  h.ask('cancel', { job_id: root });
  cancelled(h, { queue: partsQueue(root) });
  h.ask('open_session', { session_id: 's', task: 'unserved' });
  h.ask('cancel', { job_id: h.submit('unserved', {}, { session_id: 's' }) });
  h.pass(250);
  const ends = h.take(watcher, 'jobs_ended');
  expect(ends).toMatchObject({ done: 0, failed: 100, cancelled: 1, job_ids: { length: 33 }, session_ids: [] });
  expect(ends.job_ids).toContain(root);
  h.pass(60_000);
  expect(h.has(watcher, 'jobs_ended')).toBe(false);
});
