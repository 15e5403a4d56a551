import { expect, test } from 'vitest';
import { type Queued, SendQueue } from './send-queue.js';

function flushed(queue: SendQueue<Queued>, now: number): (string | undefined)[] {
  const written: (string | undefined)[] = [];
  queue.flush(
    now,
    () => true,
    ({ opId }) => written.push(opId),
  );
  return written;
}

/** Sends equal messages over a line with a round trip of 50 ms and an endless buffer. */
function transfer(count: number, bytes: number, mbit: number): { share: number; mostUnread: number } {
  const queue = new SendQueue<Queued>();
  for (let job = 0; job < count; job += 1) queue.defer({ job, opId: 'op', bytes });
  const eachMs = bytes / (mbit * 125);
  const receipts = [{ mark: 0, at: 0 }];
  let freeAt = 0;
  let mostUnread = 0;
  for (const receipt of receipts) {
    queue.acknowledge(receipt.mark, receipt.at);
    queue.flush(
      receipt.at,
      () => true,
      (_, mark = 0) => {
        freeAt = Math.max(freeAt, receipt.at) + eachMs;
        receipts.push({ mark, at: freeAt + 50 });
      },
    );
    mostUnread = Math.max(mostUnread, queue.unread.length);
  }
  expect(queue.waiting).toEqual([]);
  return { share: (count * eachMs) / freeAt, mostUnread };
}

test.each([1, 20, 100])('a line of %d Mbit/s stays busy with messages of any size', (mbit) => {
  for (const bytes of [40_000, 500_000, 3_840_000]) {
    expect(transfer(Math.ceil(60e6 / bytes), bytes, mbit).share).toBeGreaterThan(0.95);
  }
});

test('a slow line carries one large message at a time', () => {
  expect(transfer(16, 3_840_000, 5).mostUnread).toBe(1);
});

/** Sends 14 messages of 3 MB, while receipts come only between the peer's messages of `heldMs` each. */
function transferHeld(mbit: number, heldMs: number): { rounds: number; backlogMs: number } {
  const queue = new SendQueue<Queued>();
  for (let job = 0; job < 14; job += 1) queue.defer({ job, opId: 'op', bytes: 3e6 });
  const arrivals: { mark: number; at: number }[] = [];
  let [now, backlogMs] = [0, 0];
  const write = ({ bytes }: Queued, mark = 0): void => {
    const at = Math.max(arrivals.at(-1)?.at ?? 0, now) + bytes / (mbit * 125);
    arrivals.push({ mark, at });
    backlogMs = Math.max(backlogMs, at - now);
  };
  for (; queue.waiting.length > 0; now += 1_000) {
    if (now % heldMs === 0) for (const { mark, at } of arrivals) if (at <= now) queue.acknowledge(mark, now);
    queue.flush(now, () => true, write, true);
  }
  return { rounds: Math.ceil(now / heldMs), backlogMs };
}

test.each([3_000, 6_000, 10_000])('receipts that are held for %d ms neither idle a line nor flood it', (heldMs) => {
  expect(transferHeld(50, heldMs).rounds).toBeLessThanOrEqual(5);
  for (const mbit of [2, 3, 5, 10]) expect(transferHeld(mbit, heldMs).backlogMs).toBeLessThanOrEqual(15_000);
  expect(transferHeld(1, heldMs).backlogMs).toBe(24_000);
});

test('a small message waits only behind its own job, and a repeat is dropped', () => {
  const queue = new SendQueue<Queued>();
  for (const job of ['a', 'b', 'b', 'c']) queue.defer({ job, opId: `${job}1`, bytes: 1e6 });
  expect(flushed(queue, 0)).toEqual(['a1']);
  expect(['a', 'b'].map((job) => queue.defer({ job, opId: `${job}2`, bytes: 10 }))).toEqual([false, true]);
  for (const foreign of [1e6, Number.NaN, queue.mark + 1]) queue.acknowledge(foreign, 8_000);
  expect(flushed(queue, 8_000)).toEqual([]);
  queue.acknowledge(queue.mark, 8_000);
  expect(flushed(queue, 8_000)).toEqual(['b1', 'b2']);
});

test('a line that was fast is measured anew after a pause', () => {
  const queue = new SendQueue<Queued>();
  queue.defer({ job: 'a', opId: 'a', bytes: 3e6 });
  flushed(queue, 0);
  queue.acknowledge(queue.mark, 10);
  for (const job of ['b', 'c']) queue.defer({ job, opId: job, bytes: 3e6 });
  expect(flushed(queue, 5_000)).toEqual(['b']);
});
