import { expect, it } from 'vitest';
import { SharedHost } from '../../../tests/shared-host.js';

const WAITING = { stage: 'waiting', detail: 'waiting for a free host' };

it.each([
  [[], ''],
  [[WAITING, { stage: 'fleet' }], ''],
  [[{ stage: 'fleet', detail: 'waiting for a lock' }], ''],
  [[WAITING], ' while it was still waiting for a free host'],
  [[{ stage: 'waiting' }], ' while it was still waiting'],
  [[{ stage: 'waiting', detail: 'no route' }], ' while it was still waiting (no route)'],
])('the timeout message mentions a wait only if the job was waiting (reports: %j)', (reports, clause) => {
  const h = new SharedHost();
  h.executor('work');
  const id = h.submit('work', { timeout_ms: 2_000 });
  h.started();
  for (const progress of reports) h.finish(id, 'progress', { progress });
  h.pass(2_000);
  h.finish(id, 'progress', { progress: { stage: 'cleanup' } });
  h.finish(id, 'failed', { error: { type: 'Cancelled' } });
  const message = `timed out after 2 s${clause}; submit it with a longer timeout`;
  expect(h.job(id).error).toMatchObject({ type: 'timeout', message });
});
