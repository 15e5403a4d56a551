/** The value of `REELHOST_CHILD` in a host that starts on demand. It does not end with the job that started it. */
export const NO_JOB_MARKER = 'none:';
