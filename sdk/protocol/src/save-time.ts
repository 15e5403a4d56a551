/** The time from SIGTERM to SIGKILL for the processes of a task or a queued command, in which they can save their work. */
export const SAVE_MS = 30_000;

/**
 * The same time for a script that waits while its step saves, and then needs time for its own trap. The broker, the
 * supervisor and the commands that wait for a task's program allow for it.
 */
export const SCRIPT_SAVE_MS = 2 * SAVE_MS;
