/**
 * The time from SIGTERM to SIGKILL for the processes of a task or a queued command, in which they can save their work.
 * The broker, the supervisor and the commands that wait for such a program allow for it.
 */
export const SAVE_MS = 30_000;
