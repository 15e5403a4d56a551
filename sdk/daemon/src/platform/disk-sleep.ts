/**
 * Detects whether a thread is waiting for a disk. Linux shows such a thread in state D, or in state S on FUSE. On other
 * systems, the checks return false.
 */
import { readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { readProcStat } from './proc-file.js';

/** Whether the thread `id` is in state D. A pid names its process's main thread. False if the state cannot be read. */
export function isInDiskSleep(id: number): boolean {
  return readProcStat(id)?.state === 'D';
}

/**
 * Whether the thread `id` is in state D or S. An idle thread is in state S too, so true means a wait for a disk only if
 * the thread has nothing else to wait for.
 */
export function isInAnySleep(id: number): boolean {
  const state = readProcStat(id)?.state;
  return state === 'D' || state === 'S';
}

/** The id of the calling thread in /proc. Without /proc it is 0, which names no thread. */
export function ownThreadId(): number {
  try {
    return Number(basename(readlinkSync('/proc/thread-self')));
  } catch {
    return 0;
  }
}
