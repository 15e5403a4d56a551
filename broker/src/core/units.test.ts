import { readPolicy } from '@reelhost/protocol';
import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const GPU = { uses: ['gpu'] };

/** Submits a job, and returns it with the units that its executor was told, or null if it waits. */
function run(h, worker, options = GPU) {
  const id = h.submit('t', options);
  if (!h.has(worker, 'execute')) return { id, units: null };
  const { units, reservation_id, execution_id } = h.take(worker, 'execute');
  return { id, units: units?.gpu, ids: { reservation_id, execution_id } };
}

it('a job keeps its units until its work has stopped, also across a restart', () => {
  const h = new SharedHost({}, { units: { gpu: ['a', 'b', 'c'] } });
  const worker = h.executor('t', { pid: 7 });
  const [two, one] = [run(h, worker, { uses: { gpu: 2 } }), run(h, worker)];
  expect([two.units, one.units]).toEqual([['a', 'b'], ['c']]);
  h.ask('cancel', { job_id: two.id });
  h.crash();
  const resume = [two, one].map(({ id, ids }) => ({ ...ids, job_id: id, state: 'running' }));
  const back = h.executor('t', { pid: 7, resume });
  expect(run(h, back).units).toBeNull();
  expect(h.job(two.id)).toMatchObject({ state: 'cancelled', units: { gpu: ['a', 'b'] } });
  expect(h.ask('inspect', { what: 'resources' }).data.resources).toMatchObject([
    { capacity: 3, units: ['a', 'b', 'c'], holders: [{ units: ['a', 'b'], stopping: true }, { units: ['c'] }] },
  ]);
  h.request(back, 'succeeded', one.ids);
  expect(h.take(back, 'execute').units).toEqual({ gpu: ['c'] });
});

it('a unit that a reload removes blocks no other, and is not given twice when it comes back', () => {
  const h = new SharedHost({}, { units: { gpu: ['0', '1'] } });
  const worker = h.executor('t');
  expect(run(h, worker).units).toEqual(['0']);
  h.reload({ units: { gpu: ['1'] } });
  expect(run(h, worker).units).toEqual(['1']);
  h.reload({ units: {}, resources: { gpu: 2 } });
  h.reload({ units: { gpu: ['1', '0', '2'] }, resources: {} });
  expect([run(h, worker).units, run(h, worker).units]).toEqual([['2'], null]);
});

it('a job that began before its resource had named units still counts, and occupies the first unit', () => {
  const h = new SharedHost({}, { resources: { gpu: 2 } });
  const worker = h.executor('t');
  const counted = run(h, worker);
  expect(counted.units).toBeUndefined();
  h.reload({ resources: {}, units: { gpu: ['0', '1'] } });
  expect([run(h, worker).units, run(h, worker).units]).toEqual([['1'], null]);
  h.request(worker, 'succeeded', counted.ids);
  expect(h.take(worker, 'execute').units).toEqual({ gpu: ['0'] });
});

it('a coordinator gives its unit up', () => {
  const h = new SharedHost({}, { units: { gpu: ['0'] } });
  const worker = h.executor('t');
  const first = run(h, worker);
  h.send(worker, 'progress', { ...first.ids, progress: { stage: 'parts', coordinating: true } });
  expect([run(h, worker).units, h.job(first.id).units]).toEqual([['0'], undefined]);
});

it.each([
  [{ units: { gpu: [] } }, 'must list 1 to 256 units'],
  [{ units: { gpu: [0, 1] } }, 'with strings'],
  [{ units: { gpu: ['0,1'] } }, 'has a comma'],
  [{ units: { gpu: ['-1'] } }, 'no "-" first'],
  [{ units: { gpu: [''] } }, '1 to 128'],
  [{ units: { gpu: {} } }, 'must list 1 to 256 units'],
  [{ units: { gpu: { a: 0 } } }, 'must give each unit 1 to'],
  [{ units: { gpu: { a: '2' } } }, 'must give each unit 1 to'],
  [{ units: { gpu: { 'a,b': 2 } } }, 'has a comma'],
  [{ units: { gpu: { a: 1_000_000, b: 1 } } }, 'gpu must be a whole number'],
  [{ units: { gpu: { a: 2, b: 3 } }, tasks: { t: { uses: { gpu: 6 } } } }, 'this host has 5'],
  [{ units: { gpu: ['0'] }, resources: { gpu: 1 } }, 'in resources too'],
  [{ units: { gpu: ['0'] }, tasks: { t: { uses: { gpu: 2 } } } }, 'this host has 1'],
  [{ tasks: { t: { retries: -1 } } }, 'retries must be'],
])('the policy %j is refused', (policy, text) => {
  expect(readPolicy(policy)).toContain(text);
});
