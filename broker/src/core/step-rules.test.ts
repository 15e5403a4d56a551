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

it('a step keeps its stable id in the next attempt of its parent, and shares it with no other step', () => {
  const h = new SharedHost({}, {});
  h.executor('script', { max_concurrency: 2 }, { idempotent: true });
  const worker = h.executor('work', { max_concurrency: 8 });
  const step = (parent, step) => h.ask('enqueue', { task: 'work', args: {}, options: { parent, step } }).job_id;
  const stableId = (id) =>
    h.sent.get(worker).find(({ type, job_id }) => type === 'execute' && job_id === id).step_rules.stable_id;
  const options = { retries: 1, timeout_ms: 80_000_000 };
  const [script, other] = [h.submit('script', options), h.submit('script', options)];
  const [first, ofOther] = [step(script, 'a'), step(other, 'a')];
  expect(new Set([first, ofOther, step(other, 'b'), step(ofOther, 'a')].map(stableId)).size).toBe(4);
  const before = stableId(first);
  h.started();
  for (const id of [script, first]) h.finish(id, 'failed', { error: { type: 'Error', message: 'no' } });
  h.pass(80_000);
  expect(h.started()).toContain(script);
  const second = step(script, 'a');
  expect(second).not.toBe(first);
  expect(stableId(second)).toBe(before);
});
