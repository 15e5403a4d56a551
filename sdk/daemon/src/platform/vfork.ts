/**
 * Recognises a child of vfork, which Python's `subprocess` and `posix_spawn` use. Until it starts its program, such a child
 * has its parent's address space, and Linux shows all of that memory for both processes.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { readProcStat } from './proc-file.js';

/**
 * Whether `child` still shares the memory of `parent`. That is assumed if both show exactly the same memory sizes, and
 * a thread of the parent is in state D, as it is during vfork.
 */
export function isInVfork(child: number, parent: number): boolean {
  const sizesOf = (pid: number): string => readFileSync(`/proc/${pid}/statm`, 'latin1');
  const isBlocked = (thread: string): boolean => readProcStat(`${parent}/task/${thread}`)?.state === 'D';
  try {
    return sizesOf(child) === sizesOf(parent) && readdirSync(`/proc/${parent}/task`).some(isBlocked);
  } catch {
    return false; // One of them has ended.
  }
}
