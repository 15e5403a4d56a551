import { readFileSync } from 'node:fs';
import { processMark } from '@reelhost/daemon/processes';

/** A process mark for the journal. Linux counts start times from the boot, so a service can get the same one again. */
export function durableMark(pid: number): string | null {
  const mark = processMark(pid);
  if (mark === null) return null;
  try {
    return `${mark}.${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8)}`;
  } catch {
    return mark; // Elsewhere the mark is a date.
  }
}
