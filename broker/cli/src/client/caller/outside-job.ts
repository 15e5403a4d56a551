/**
 * Removes the variables that mark a process as part of a job or an executor. Work that a job queues or starts through
 * the CLI is independent, and with these markers it would be killed together with the job.
 */
const OF_A_JOB = /^REELHOST_(?:CHILD$|OWNER$|RESIDENT$|MEASURED$|JOB_ID$|JOB_STATE_DIR$|USES_)/;

/** Returns the environment without the variables that describe the calling job. */
export function outsideJob<Value>(env: Readonly<Record<string, Value>>): Record<string, Value> {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !OF_A_JOB.test(name)));
}
