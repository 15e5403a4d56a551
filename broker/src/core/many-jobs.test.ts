/** What acting on many jobs needs of the broker: priorities that change, filters, and long timeouts. */
import { partsQueue } from '@reelhost/protocol';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';
import { Heap } from './model/heap.js';
import { settingsOf } from './settings.js';

const DAY = 86_400_000;
const host = () => new SharedHost({}, {});
const setPriority = (h, job_id, priority) => h.ask('set_priority', { job_id, priority });

it('starts jobs by their changed priorities, and refuses a change for a job that does not wait', () => {
  const h = host();
  h.executor('t', { max_concurrency: 1 });
  const [running, a, b, c, d] = [0, 5, 0, 0, 0].map((priority) => h.submit('t', { priority }));
  expect(h.started()).toEqual([running]);
  for (const [id, priority] of [
    [a, -1],
    [d, 9],
    [c, 9],
    [b, 3],
    [b, 0],
  ])
    setPriority(h, id, priority);
  expect(setPriority(h, running, 1).error).toMatchObject({ code: 'priority_rejected', reason: 'running' });
  expect([running, c, d, b].flatMap((id) => h.finish(id))).toEqual([c, d, b, a]);
  expect(setPriority(h, running, 1).error).toMatchObject({ code: 'priority_rejected', reason: 'finished' });
});

it('keeps a changed priority for a retry and for the parts of a job, and still knows the first enqueue', () => {
  const h = host();
  const options = { submission_id: 'a', priority: 1 };
  const id = h.submit('t', options);
  setPriority(h, id, 7);
  expect(h.submit('t', options)).toBe(id);
  h.ask('cancel', { job_id: id });
  h.ask('retry', { job_id: id });
  const part = h.submit('t', { priority: 1, queue: partsQueue(id) });
  expect([h.job(id).priority, h.job(part).priority]).toEqual([7, 7]);
});

it('keeps a heap in order when any items are removed', () => {
  const property = fc.property(fc.uniqueArray(fc.integer()), fc.array(fc.nat()), (items, picks) => {
    const heap = new Heap((a, b) => a < b);
    for (const item of items) heap.push(item);
    for (const pick of picks.slice(0, items.length)) heap.remove(items.splice(pick % items.length, 1)[0]);
    expect(items.map(() => heap.pop())).toEqual(items.toSorted((a, b) => a - b));
  });
  fc.assert(property, { seed: 1 });
});

it('leaves a running job alone when only a waiting one is to be cancelled', () => {
  const h = host();
  h.executor('t', { max_concurrency: 1 });
  const replies = [h.submit('t'), h.submit('t')].map((job_id) => h.ask('cancel', { job_id, if_waiting: true }));
  expect(replies).toMatchObject([{ error: { code: 'cancel_rejected', reason: 'running' } }, { status: 'cancelled' }]);
});

it('lists every job that a retry has revived', () => {
  const h = host();
  const root = h.submit('t');
  const dependents = Array.from({ length: 1_100 }, () => h.submit('t', { after: [root] }));
  h.ask('cancel', { job_id: root });
  expect(h.ask('retry', { job_id: root }).revived).toEqual(dependents);
});

it('lets a job run for its whole timeout, and tells executors one that fits a 32-bit timer', () => {
  const h = host();
  const executor = h.executor('t');
  const id = h.submit('t', { timeout_ms: 40 * DAY });
  expect(h.take(executor, 'execute')).toMatchObject({ timeout_ms: 24 * DAY, full_timeout_ms: 40 * DAY });
  h.pass(39 * DAY);
  expect([h.job(id).state, h.has(executor, 'cancel_execution')]).toEqual(['executing', false]);
  h.pass(DAY + 10);
  expect(h.take(executor, 'cancel_execution')).toMatchObject({ reason: 'timeout' });
});

it("holds every connection to the operator's max_timeout_ms", () => {
  expect(settingsOf({ maxTimeoutMs: 60_000 })).toMatchObject({ extensionMaxTimeoutMs: 60_000 });
  expect(settingsOf({ extensionMaxTimeoutMs: 5_000 })).toMatchObject({ maxTimeoutMs: 5_000, defaultTimeoutMs: 5_000 });
  expect(settingsOf({ extensionMaxTimeoutMs: 9 * DAY })).toMatchObject({ maxTimeoutMs: DAY });
});
