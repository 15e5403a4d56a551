/** Fingerprints a process, so that the journal can distinguish it from a later one with the same pid. */
import { bootId } from '@reelhost/daemon/platform/boot';
import { processMark } from '@reelhost/daemon/platform/processes';

/**
 * Returns a process's start time with a prefix of the boot id. Linux counts start times from the boot, so a service can
 * get the same start time again after a reboot.
 */
export function durableFingerprint(pid: number): string | null {
  const fingerprint = processMark(pid);
  const boot = bootId();
  return fingerprint === null || boot === null ? fingerprint : `${fingerprint}.${boot.slice(0, 8)}`;
}
