import { expect, it } from 'vitest';
import { commandLimits } from './command-limits.js';

const GIB = 1024 ** 3;

it.each([
  ['no', 2, 16 * GIB, {}, 2 * GIB, 384],
  ['no', 32, 16 * GIB, {}, 2 * GIB, 2_304],
  ['needs_their_image', 16, 16 * GIB, {}, 4 * GIB, 1_536],
  ['allows_own_image', 2, 0, {}, 4 * GIB, 640],
  ['needs_their_image', 2, 3.75 * GIB, {}, 3 * GIB, 640],
  ['needs_their_image', 32, 16 * GIB, { memoryBytes: 2 * GIB, processes: 256 }, 2 * GIB, 256],
  ['needs_their_image', 2, 8 * GIB, { memoryBytes: 7 * GIB }, 7 * GIB, 640],
])('pairing %s, %i CPUs, %i bytes and the limits %j', (pairing, cores, bytes, set, memoryBytes, processes) => {
  expect(commandLimits(set, pairing, { cores, memoryBytes: bytes })).toEqual({ memoryBytes, processes });
});
