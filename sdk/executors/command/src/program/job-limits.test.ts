import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { resourceBounds } from '@reelhost/session-ops/process/resource-watch';
import { afterEach, expect, it, vi } from 'vitest';
import { limitsOf } from './job-limits.js';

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
])('of %d GiB, a sandboxed task may use %d, an encode %d and all encodes %d', (host, task, one, all) => {
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(0);
  vi.spyOn(os, 'totalmem').mockReturnValue(host * GIB);
  syncBuiltinESMExports();
  expect(limitsOf(undefined, undefined, true)?.memoryBytes).toBe(task * GIB);
  expect(resourceBounds()).toMatchObject({ memoryBytes: one * GIB, allMemoryBytes: all * GIB });
});
