import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { afterEach, expect, it, vi } from 'vitest';
import { defaultOpMemoryBytes } from './op-memory.js';
import { resourceBounds } from './resource-watch.js';

const GIB = 1024 ** 3;

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

it.each([
  [2, 1, 1.5, 1.5],
  [4, 2, 3, 3],
  [6, 3, 4, 4.5],
  [8, 4, 4, 6],
  [32, 16, 16, 24],
])('of %d GiB, resourceBounds() allows %d, an executor %d for one op and %d for all', (host, half, one, all) => {
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(0);
  vi.spyOn(os, 'totalmem').mockReturnValue(host * GIB);
  syncBuiltinESMExports();
  expect(resourceBounds().memoryBytes).toBe(half * GIB);
  expect(resourceBounds(defaultOpMemoryBytes())).toMatchObject({ memoryBytes: one * GIB, allMemoryBytes: all * GIB });
});
