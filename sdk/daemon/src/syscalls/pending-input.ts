/** Asks Linux what a read of a pipe, a socket or a file would get, without reading or waiting. */
import { callSync } from './libc.js';

const FIONREAD = 0x541b;
const POLLIN = 1;

/**
 * @returns `open` if nothing waits now, but a writer may still send something
 * @throws what `callSync` of libc.ts throws
 */
export function pendingInput(descriptor: number): 'waiting' | 'open' | 'ended' {
  // This is a `struct pollfd`.
  if (callSync('poll', Int32Array.of(descriptor, POLLIN), 1, 0) === 0) return 'open';
  const bytes = new Int32Array(1);
  callSync('ioctl', descriptor, FIONREAD, bytes);
  // The count overflows for a file of more than 2 GiB.
  return bytes[0] === 0 ? 'ended' : 'waiting';
}
