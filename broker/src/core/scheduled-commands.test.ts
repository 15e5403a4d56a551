/** Who may schedule a command, and when its order is copied and removed. docs/security.md, "Queued commands". */
import { hasCommandOrder } from '@reelhost/protocol/internal';
import { expect, test } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const [FIRST, SECOND] = ['a', 'b'].map((digit) => `schedule-${digit.repeat(32)}`);

function declare(h, orderId, declaration_id = 's', more = {}) {
  const args = { 'reelhost.command': orderId };
  return h.ask('schedule', { task: 't', every: { seconds: 60 }, declaration_id, overlap: 'allow', args, ...more });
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

test('a job that has taken the id of a firing neither gets the order nor suppresses the firing', () => {
  const model = scheduled();
  model.pass(1);
  model.pass(60_000);
  const [first, second] = model.copiedOrders;
  const h = scheduled();
  h.pass(1);
  h.enqueue(h.client({ isForeign: true }), 't', { id: second[1] });
  h.pass(60_000);
  expect(h.copiedOrders).toEqual([first, [FIRST, expect.not.stringMatching(second[1])]]);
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

test.each([
  ['a year ahead', 365 * 86_400_000],
  ['a year behind', -365 * 86_400_000],
  ['an hour behind', -3_600_000],
])('a command that is repeated while the clock is %s fires when it would have fired anyway', (_, errorMs) => {
  const firings = (isRepeated) => {
    const h = scheduled();
    h.pass(1);
    h.pass(10_000, 10_000 + errorMs);
    h.claims.add(SECOND);
    if (isRepeated) declare(h, SECOND, 's', { keep_times: true });
    const counts = [h.copiedOrders.length];
    h.pass(10_000, 10_000 - errorMs);
    for (let round = 0; round < 30; round++) {
      if (round === 15) h.crash();
      h.pass(10_000);
      counts.push(h.copiedOrders.length);
    }
    return { counts, lastOrder: h.copiedOrders.at(-1)[0], closed: h.closedOrders };
  };
  const { counts } = firings(false);
  expect(firings(true)).toEqual({ counts, lastOrder: SECOND, closed: [FIRST] });
});

test('another interval starts anew, although the times were to be kept', () => {
  const h = scheduled();
  h.pass(5_000);
  h.claims.add(SECOND);
  expect(declare(h, SECOND, 's', { keep_times: true, every: { seconds: 90 } }).type).toBe('scheduled');
  h.pass(5_000);
  expect(h.copiedOrders.map(([order]) => order)).toEqual([FIRST, SECOND]);
});
