/** The value of `REELHOST_CHILD` in a host that starts on demand, so that the host outlives the job that started it. */
export const NO_JOB_MARKER = 'none:';
