import { expect, it } from 'vitest';
import type { FileStore } from './file-store.js';
import { Input } from './input.js';

it('an evicted input is uploaded again, unless it has changed', async () => {
  let stored: string[] = [];
  const digests = ['a', 'a', 'b'];
  const input = new Input({ list: async () => stored } as unknown as FileStore, 'k', 'stage', async (evictable) => {
    stored = [evictable];
    return { bytes: 1, sha256: digests.shift() ?? '' };
  });
  await input.cache();
  await input.provide();
  expect(stored).toEqual(['cache']);
  stored = [];
  await input.provide();
  expect(stored).toEqual(['transit']);
  stored = [];
  await expect(input.provide()).rejects.toMatchObject({ code: 'results_differ' });
});
