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
