import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const GPU = { uses: ['gpu'] };

/** A reload has added the task `new`, whose executor has not connected. */
function host(gpu) {
  const h = new SharedHost({}, { resources: { gpu } });
  h.executor('old');
  h.reload({ executors: { 'task:new': { max_concurrency: 2 } } });
  return h;
}

it('jobs keep their resources while the executor of their task starts, but only as many as it has slots', () => {
  const h = host(3);
  const [first, second] = [1, 2, 3].map(() => h.submit('new', GPU));
  const [later] = [1, 2].map(() => h.submit('old', GPU));
  expect([h.started(), h.job(first).waiting.reason]).toEqual([[later], 'executor']);
  h.executor('new', { runtime_id: 'task:new' });
  expect(h.started()).toEqual([first, second]);
});

it('a job with a higher priority still goes first', () => {
  const h = host(1);
  h.submit('new', GPU);
  const urgent = h.submit('old', { ...GPU, priority: 1 });
  expect(h.started()).toEqual([urgent]);
});

it.each([
  ['has not come within 30 s', (h) => h.pass(30_001)],
  ['is removed', (h) => h.reload({ executors: {} })],
])('the resources go to later jobs if the executor %s', (_, event) => {
  const h = host(1);
  h.submit('new', GPU);
  const later = h.submit('old', GPU);
  expect(h.started()).toEqual([]);
  event(h);
  expect(h.started()).toEqual([later]);
});
