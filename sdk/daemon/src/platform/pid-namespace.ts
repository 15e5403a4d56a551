/**
 * Identifies the PID namespace. A stored pid is valid only in the namespace in which it was recorded. Seen from another
 * one, such as a container's, the process seems to have ended.
 */
import { readlinkSync } from 'node:fs';

/** Returns the number of this process's PID namespace, or '' without /proc. */
export function pidNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid').replace(/\D/g, '');
  } catch {
    return '';
  }
}

/** Whether a stored namespace differs from this process's. It is false if none was stored, as by earlier releases. */
export function isOtherPidNamespace(stored: string | undefined): boolean {
  return stored !== undefined && stored !== pidNamespace();
}
