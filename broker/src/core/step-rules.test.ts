import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

it.each([true, undefined])('the steps of an op, at any depth, learn that flushes_steps is %s', (flushes) => {
  const h = new SharedHost({}, { executors: { op: { flushes_steps: flushes } } });
  h.executor('op', {}, { sessions: 'host' });
  const worker = h.executor('work', { max_concurrency: 2 });
  h.ask('open_session', { task: 'op', session_id: 's' });
  const step = (parent) => h.ask('enqueue', { task: 'work', args: {}, options: { parent, step: 'a' } }).job_id;
  step(step(h.submit('op', {}, { session_id: 's' })));
  const orders = h.sent.get(worker).filter(({ type }) => type === 'execute');
  expect(orders.map(({ step_rules }) => step_rules.session_flushed)).toEqual([flushes, flushes]);
});

it.each([
  ['a shutdown', undefined, 'discarded'],
  ['a restart that the supervisor has announced', true, 'available'],
])('after %s (draining: %s), the interrupted step of an op is %s', (_, draining, state) => {
  const h = new SharedHost({}, {});
  h.executor('op', {}, { sessions: 'host' });
  h.executor('work', {}, { idempotent: true });
  h.ask('open_session', { task: 'op', session_id: 's' });
  const options = { parent: h.submit('op', {}, { session_id: 's' }), step: 'a' };
  const { job_id: id } = h.ask('enqueue', { task: 'work', args: {}, options });
  h.started();
  h.reload({ executors: { work: { draining } } });
  h.finish(id, 'interrupted');
  expect(h.job(id).state).toBe(state);
});
