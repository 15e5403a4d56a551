import { partsQueue } from '@reelhost/protocol';
import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

function coordinate(h: SharedHost, id: string, busy?: number): string[] {
  return h.finish(id, 'progress', { progress: { stage: 'parts', coordinating: true, busy } });
}

it.each([{}, { uses: ['gpu'] }, { exclusive: true }])('gives the only slot and %j to the parts first', (needs) => {
  const h = new SharedHost({}, { resources: { gpu: 1 }, executors: { t: needs } });
  h.executor('t', { max_concurrency: 1 });
  const [whole, later] = [h.submit('t'), h.submit('t')];
  const [a, b, c] = [1, 2, 3].map(() => h.submit('t', { queue: partsQueue(whole) }));
  expect([h.started(), coordinate(h, whole), coordinate(h, whole)]).toEqual([[whole], [a], []]);
  h.reload({});
  expect([h.finish(a), h.finish(b), h.finish(c)]).toEqual([[b], [c], [later]]);
  const last = h.submit('t');
  expect([h.finish(whole), h.finish(later)]).toEqual([[], [last]]);
});

it('lets an urgent whole-host job of a full queue run between two parts', () => {
  const h = new SharedHost({ queueConcurrency: 1 }, {});
  h.executor('t');
  const whole = h.submit('t');
  const [a, b] = [1, 2].map(() => h.submit('t', { queue: partsQueue(whole) }));
  expect([h.started(), coordinate(h, whole)]).toEqual([[whole, a], []]);
  const urgent = h.submit('t', { exclusive: true, priority: 1 });
  expect(h.job(urgent).waiting).toMatchObject({ reason: 'host', jobs: [a] });
  expect([h.finish(a), h.finish(urgent)]).toEqual([[urgent], [b]]);
});

it('lets a busy coordinator and whole-host jobs take turns', () => {
  const h = new SharedHost({}, {});
  h.executor('t');
  const whole = h.submit('t');
  const [first, second] = [1, 2].map(() => h.submit('t', { exclusive: true }));
  expect([h.started(), coordinate(h, whole, 1)]).toEqual([[whole], []]);
  expect(h.job(first).waiting).toMatchObject({ reason: 'host', jobs: [whole] });
  expect([coordinate(h, whole), coordinate(h, whole, 2)]).toEqual([[first], []]);
  expect(h.job(whole)).toMatchObject({ progress: { busy: 2 }, waiting: { reason: 'host', jobs: [first] } });
  expect([h.finish(first), h.job(whole).waiting]).toEqual([[], undefined]);

  const part = h.submit('t', { exclusive: true, queue: partsQueue(whole) });
  expect([coordinate(h, whole), coordinate(h, whole, 3), h.job(whole).waiting]).toEqual([[part], [], undefined]);
  expect([h.finish(part), h.finish(whole)]).toEqual([[], [second]]);
});

it("adds to a coordinator's progress what blocks its parts or its own work", () => {
  const h = new SharedHost({}, { resources: { gpu: 1 } });
  h.executor('t');
  const [holder, whole] = [h.submit('t', { uses: ['gpu'] }), h.submit('t')];
  expect(h.started()).toEqual([holder, whole]);
  const told = (busy?: number) => {
    // The first report changes the mode, and the dispatcher runs after it.
    for (const _ of [1, 2]) coordinate(h, whole, busy);
    return h.job(whole).progress.waiting;
  };
  const [a, b] = [1, 2].map(() => h.submit('t', { uses: ['gpu'], queue: partsQueue(whole) }));
  expect([told(), told(1)]).toEqual([`resource gpu, held by job ${holder}`, undefined]);
  expect([h.finish(holder), told(), h.finish(a), h.finish(b), told()]).toEqual([[a], undefined, [b], [], undefined]);

  const benchmark = h.submit('t', { exclusive: true });
  expect(h.started()).toEqual([benchmark]);
  expect([told(2), h.finish(benchmark), told(2)]).toEqual([`the host, held by job ${benchmark}`, [], undefined]);
});

it('a named pause lets the parts of a running job finish, and counts them as that one job', () => {
  const h = new SharedHost({}, {});
  h.executor('t', { max_concurrency: 2 });
  const whole = h.submit('t');
  expect([h.started(), coordinate(h, whole)]).toEqual([[whole], []]);
  h.pauses = [{ kind: 'task', name: 't' }];
  h.reload({});
  h.submit('t');
  const parts = [1, 2].map(() => h.submit('t', { queue: partsQueue(whole) }));
  expect(h.started()).toEqual(parts);
  expect(h.ask('inspect', { what: 'stats' }).data.pauses).toMatchObject([{ running: [whole] }]);
});
