import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { afterEach, expect, it, vi } from 'vitest';
import { limitsOf } from './job-limits.js';

const GIB = 1024 ** 3;

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

it.each([2, 4, 6, 8, 32])('a sandboxed task may use half of %d GiB', (host) => {
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(0);
  vi.spyOn(os, 'totalmem').mockReturnValue(host * GIB);
  syncBuiltinESMExports();
  expect(limitsOf(undefined, undefined, true)?.memoryBytes).toBe((host / 2) * GIB);
});
