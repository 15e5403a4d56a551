/** A stored pid means something only in its own PID namespace. In another, such as a container, it looks ended. */
import { readlinkSync } from 'node:fs';

/** The number of the namespace in which this process knows others by their pids. Empty without /proc. */
export function pidNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid').replace(/\D/g, '');
  } catch {
    return '';
  }
}

/** False if the namespace was not stored, as by earlier releases. */
export function isOtherPidNamespace(stored: string | undefined): boolean {
  return stored !== undefined && stored !== pidNamespace();
}
