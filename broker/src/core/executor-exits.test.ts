import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const EXIT = { name: 't', reason: 'exited with code 1', stderr: 'KeyError: weights' };

it.each([
  ['interrupted', {}, 0],
  ['failed', { error: { type: 'TaskNotRegistered' } }, 0],
  ['failed', { error: { type: 'ValueError' } }, 1],
  ['succeeded', { result: {} }, 1],
])("the report %s %j counts as %i finished jobs, and only at the executor's first exit", (type, fields, finished) => {
  const h = new SharedHost({}, { executors: { t: {} } });
  const executor = h.executor('t');
  const id = h.submit('t');
  h.started();
  h.finish(id, type, fields);
  h.disconnect(executor);
  expect(h.ask('executor_exited', EXIT)).toMatchObject({ jobs: 0, finished });
  expect(h.ask('executor_exited', EXIT)).toMatchObject({ finished: 0 });
});

it.each([
  ['another user', { isForeign: true }, undefined, []],
  ['a client within a job', { within_job: 'a'.repeat(32) }, undefined, []],
  ['the owner of a session', {}, 's', ['inspected']],
  ['the owner', {}, undefined, ['job_settled', 'job_settled', 'inspected', 'error']],
])("%s sees a dead executor's last lines only if permitted, also after a restart", (_, hello, session_id, expected) => {
  const h = new SharedHost({}, { executors: { t: {} } });
  const executor = h.executor('t', {}, { idempotent: false, sessions: 'host' });
  if (session_id) h.ask('open_session', { session_id, task: 't' });
  const id = h.submit('t', { retries: 0 }, { session_id, watch: true });
  const early = h.client(hello);
  h.request(early, 'watch', { job_ids: [id] });
  h.alive.clear();
  h.disconnect(executor);
  h.ask('executor_exited', EXIT);
  const pushed = h.take(early, 'job_settled');
  h.crash();
  const late = h.client(hello);
  h.request(late, 'watch', { job_ids: [id] });
  const seen = [
    pushed,
    h.take(late, 'job_settled'),
    h.request(late, 'inspect', { what: 'job', id }),
    h.request(late, 'result', { job_id: id }),
    h.request(late, 'status', { job_id: id }),
  ];
  for (const message of seen) expect(JSON.stringify(message)).toContain(EXIT.reason);
  expect(seen.filter((each) => JSON.stringify(each).includes(EXIT.stderr)).map(({ type }) => type)).toEqual(expected);
});
