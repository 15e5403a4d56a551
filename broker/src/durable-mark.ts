import { bootId } from '@reelhost/daemon/internal';
import { processMark } from '@reelhost/daemon/processes';

/** A process mark for the journal. Linux counts start times from the boot, so a service can get the same one again. */
export function durableMark(pid: number): string | null {
  const mark = processMark(pid);
  const boot = bootId();
  return mark === null || boot === null ? mark : `${mark}.${boot.slice(0, 8)}`;
}
