/**
 * The value of `REELHOST_CHILD` that marks a process as belonging to no job. A host that starts on demand gets it, so
 * that it is not killed with the processes of a job that started it.
 */
export const NO_JOB_MARKER = 'none:';
