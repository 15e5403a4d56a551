/**
 * Recognises a child of vfork, which Python's `subprocess` and `posix_spawn` use. Until it starts its program, such a child
 * has its parent's address space, and Linux shows all of that memory for both processes.
 */
import { readdirSync, readFileSync } from 'node:fs';

/**
 * Whether `child` still shares the memory of `parent`. That is assumed if both show exactly the same memory sizes, and
 * a thread of the parent is in state D, as it is during vfork.
 */
export function isInVfork(child: number, parent: number): boolean {
  const read = (path: string): string => readFileSync(`/proc/${path}`, 'latin1');
  const isBlocked = (thread: string): boolean => {
    const stat = read(`${parent}/task/${thread}/stat`);
    return stat[stat.lastIndexOf(')') + 2] === 'D';
  };
  try {
    return read(`${child}/statm`) === read(`${parent}/statm`) && readdirSync(`/proc/${parent}/task`).some(isBlocked);
  } catch {
    return false; // One of them has ended.
  }
}
