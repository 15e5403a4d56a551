import { expect, test } from 'vitest';
import { MAX_UNSENT_BYTES, OutputQueue } from './output-queue.js';

test('while the broker is disconnected, the first and the last output stay, each at its offset', () => {
  const queue = new OutputQueue();
  const mib = 2 ** 20;
  for (let count = 0; count < 100; count++) queue.add('stdout', Buffer.alloc(mib, count));
  const chunks = queue.take();
  expect(chunks.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(MAX_UNSENT_BYTES);
  expect([chunks[0].offset, chunks.at(-1).offset + chunks.at(-1).length]).toEqual([0, 100 * mib]);
  expect(chunks.map(({ buffer }) => buffer[0])).toEqual(chunks.map(({ offset }) => Math.floor(offset / mib)));
});

test('a burst of the 64 MiB that the broker keeps by default stays whole', () => {
  const queue = new OutputQueue();
  queue.add('stdout', Buffer.alloc(64 * 2 ** 20));
  expect(queue.take().reduce((sum, { length }) => sum + length, 0)).toBe(64 * 2 ** 20);
});

test('the batch in flight counts towards the limit until it is answered, and the last output still stays', () => {
  const queue = new OutputQueue();
  const burst = Buffer.alloc(64 * 2 ** 20);
  const batches = [1, 2, 3].map((number) => {
    if (number === 3) queue.answered();
    queue.add('stdout', burst);
    const chunks = queue.take();
    expect(chunks.at(-1).offset + chunks.at(-1).length).toBe(number * burst.length);
    return chunks.reduce((sum, { length }) => sum + length, 0);
  });
  expect(batches[1]).toBeLessThan(4 * 2 ** 20);
  expect(batches[2]).toBe(burst.length);
});
