/**
 * Identifies the PID namespace. A stored pid is valid only in its own, and in another, such as a container, its process
 * seems to have ended.
 */
import { readlinkSync } from 'node:fs';

/** The number of the namespace in which this process knows others by their pids. Empty without /proc. */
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
