/** Who may schedule a command, and when its order is copied and removed. docs/security.md, "Queued commands". */
import { hasCommandOrder } from '@reelhost/protocol/internal';
import { expect, test } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const [FIRST, SECOND] = ['a', 'b'].map((digit) => `schedule-${digit.repeat(32)}`);

function declare(h, orderId, declaration_id = 's') {
  const args = { 'reelhost.command': orderId };
  return h.ask('schedule', { task: 't', every: { seconds: 60 }, declaration_id, overlap: 'allow', args });
}

function scheduled() {
  const h = new SharedHost();
  h.claims.add(FIRST);
  expect(declare(h, FIRST).type).toBe('scheduled');
  return h;
}

test('without a claim, an order is neither scheduled a second time nor replaced', () => {
  const h = scheduled();
  for (const reply of [declare(h, FIRST, 'other'), declare(h, SECOND)])
    expect(reply.error.code).toBe('invalid_schedule');
  expect(declare(h, FIRST).type).toBe('scheduled');
  expect(h.closedOrders).toEqual([]);
});

test("each firing gets one copy of the order, which goes when it has succeeded, and not the order's id", () => {
  const h = scheduled();
  h.pass(1);
  h.crash();
  h.pass(60_000);
  const worker = h.executor('t');
  expect(JSON.stringify(h.sent.get(worker))).not.toContain(FIRST);
  const ids = h.started();
  expect(ids.map(hasCommandOrder)).toEqual([true, true]);
  expect(h.copiedOrders).toEqual(ids.map((id) => [FIRST, id]));
  h.finish(ids[0], 'failed', { error: { type: 'KeyError', message: 'x' } });
  h.finish(ids[1]);
  expect(h.closedOrders).toEqual([ids[1]]);
});

test('a job that has taken the id of a firing does not get the order', () => {
  const model = scheduled();
  model.pass(1);
  model.pass(60_000);
  const [first, second] = model.copiedOrders;
  const h = scheduled();
  h.pass(1);
  h.enqueue(h.client({ isForeign: true }), 't', { id: second[1] });
  h.pass(60_000);
  expect(h.copiedOrders).toEqual([first]);
});

test('the order goes when its schedule is replaced or cancelled, and nothing fires afterwards', () => {
  const h = scheduled();
  h.claims.add(SECOND);
  declare(h, SECOND);
  expect(h.closedOrders).toEqual([FIRST]);
  h.ask('cancel_schedule', { schedule_id: 's' });
  expect(h.closedOrders).toEqual([FIRST, SECOND]);
  const copies = h.copiedOrders.length;
  h.pass(120_000);
  h.crash();
  h.pass(120_000);
  expect(h.copiedOrders).toHaveLength(copies);
});
