import { bootId } from '@reelhost/daemon/internal';
import { processMark } from '@reelhost/daemon/processes';

/** A process mark for the journal. Linux counts start times from the boot, so a service can get the same one again. */
export function durableFingerprint(pid: number): string | null {
  const fingerprint = processMark(pid);
  const boot = bootId();
  return fingerprint === null || boot === null ? fingerprint : `${fingerprint}.${boot.slice(0, 8)}`;
}
