import { expect, it } from 'vitest';
import { commandLimits } from './command-limits.js';

const GIB = 1024 ** 3;

it.each([
  ['no', 16 * GIB, {}, 2 * GIB, 256],
  ['needs_their_image', 16 * GIB, {}, 4 * GIB, 512],
  ['allows_own_image', 0, {}, 4 * GIB, 512],
  ['needs_their_image', 3.75 * GIB, {}, 3 * GIB, 512],
  ['needs_their_image', 16 * GIB, { memoryBytes: 2 * GIB, processes: 256 }, 2 * GIB, 256],
  ['needs_their_image', 8 * GIB, { memoryBytes: 7 * GIB }, 7 * GIB, 512],
])('pairing %s, an engine of %i bytes and the limits %j', (pairing, engineBytes, set, memoryBytes, processes) => {
  expect(commandLimits(set, pairing, engineBytes)).toEqual({ memoryBytes, processes });
});
