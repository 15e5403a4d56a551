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
