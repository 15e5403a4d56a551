/**
 * Limits how long one component of a host waits for another that a slow disk may block. See
 * docs/adr/0031-a-users-disk-may-hang-or-fail.md.
 */
export const MAX_DISK_WAIT_MS = 600_000;
