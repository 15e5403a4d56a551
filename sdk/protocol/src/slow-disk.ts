/** How long one part of a host waits for another that a disk may hold up. docs/adr/0031-a-users-disk-may-hang-or-fail.md */
export const MAX_DISK_WAIT_MS = 600_000;
