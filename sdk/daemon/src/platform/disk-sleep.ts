/** Linux shows a thread that waits for a disk in state D. Other systems give no answer here. */
import { readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { readProcFile } from './proc-file.js';

/** `id` names a thread, or the main thread of a process. False if its state cannot be read. */
export function isInDiskSleep(id: number): boolean {
  try {
    const stat = readProcFile(id, 'stat');
    return stat[stat.lastIndexOf(')') + 2] === 'D';
  } catch {
    return false;
  }
}

/** The id of the calling thread in /proc. Without /proc it is 0, which names no thread. */
export function ownThreadId(): number {
  try {
    return Number(basename(readlinkSync('/proc/thread-self')));
  } catch {
    return 0;
  }
}
