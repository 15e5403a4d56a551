/**
 * The longest time that one component of a host waits for another one, which may be blocked by a slow disk. See
 * docs/adr/0031-a-users-disk-may-hang-or-fail.md.
 */
export const MAX_DISK_WAIT_MS = 600_000;
