/**
 * Identifies the current boot. Linux counts process ids and start times from the boot, so a file that names a process
 * must name the boot too.
 */
import { readFileSync } from 'node:fs';

/**
 * Returns the id of the current boot, or null without /proc. Systems without /proc need no boot id, because there a
 * process's start time is a full date.
 */
export function bootId(): string | null {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    return null;
  }
}

/** Whether a stored {@link bootId} is certainly not the current one. Releases before 0.3.0 stored none. */
export function isEarlierBoot(stored: unknown): boolean {
  return typeof stored === 'string' && stored !== (bootId() ?? stored);
}
