/** `run_schedule`, decided by the core alone. docs/reference/local-protocol.md, "Run a schedule now". */
import { expect, test } from 'vitest';
import { SharedHost } from '../../../tests/shared-host.js';

const MINUTE_MS = 60_000;
/** Timers are rounded up to 10 ms. */
const TICK_MS = 20;
const DECLARATION = { task: 't', every: { seconds: 60 }, delay: 60, declaration_id: 's' };
const run = (h, more = {}) => h.ask('run_schedule', { schedule_id: 's', ...more });
const viewOf = (h) => h.ask('inspect', { what: 'schedules' }).data[0];

function scheduled(more = {}) {
  const h = new SharedHost();
  h.ask('schedule', { ...DECLARATION, ...more });
  return h;
}

test('a manual run at the very time of a firing does not replace the firing', () => {
  const h = scheduled({ overlap: 'allow', delay: undefined });
  h.executor('t');
  const ids = [run(h).job_id];
  h.pass(MINUTE_MS - 1);
  ids.push(run(h).job_id);
  h.pass(1);
  ids.push(run(h).job_id);
  const fired = h.started().filter((id) => !ids.includes(id));
  expect([new Set(ids).size, fired.length]).toEqual([3, 2]);
});

test.each([
  ['skip', 0],
  ['queue', 1],
])('with overlap %s, a firing respects the job of a manual run, also after a crash', (overlap, laterJobs) => {
  const h = scheduled({ overlap });
  const { next_at } = viewOf(h);
  const { job_id } = run(h);
  h.crash();
  expect(viewOf(h)).toMatchObject({ next_at, last_at: null, last_job_id: job_id, active_job_id: job_id });
  h.pass(MINUTE_MS + TICK_MS);
  expect(run(h).error).toMatchObject({ reason: 'overlap', message: expect.stringContaining(job_id) });
  h.ask('cancel', { job_id });
  h.pass(TICK_MS);
  h.executor('t');
  expect(h.started()).toHaveLength(laterJobs);
});

test('a resent request gets its job again, even if the schedule has gone', () => {
  const h = new SharedHost();
  const orderId = `schedule-${'a'.repeat(32)}`;
  h.claims.add(orderId);
  h.ask('schedule', { ...DECLARATION, args: { 'reelhost.command': orderId } });
  const once = { submission_id: 'once' };
  const { job_id } = run(h, once);
  h.crash();
  expect(run(h, once).job_id).toBe(job_id);
  h.ask('cancel_schedule', { schedule_id: 's' });
  expect(run(h, once).job_id).toBe(job_id);
  expect(h.copiedOrders).toEqual([[orderId, job_id]]);
  expect(run(h).error.code).toBe('schedule_not_found');
  for (const type of ['cancel', 'remove']) h.ask(type, { job_id });
  expect(run(h, once).error.code).toBe('job_expired');
});

test('a full queue refuses a manual run, which then leaves no trace', () => {
  const h = new SharedHost({ maxLiveJobs: 1 });
  h.ask('schedule', DECLARATION);
  h.submit('t');
  expect(run(h).error).toMatchObject({ code: 'capacity', reason: 'live_jobs' });
  expect(viewOf(h).last_job_id).toBeNull();
});
