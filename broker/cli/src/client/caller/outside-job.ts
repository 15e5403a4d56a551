/** What a job queues or starts through the CLI belongs to no job or executor. With their markers, it would be killed with them. */
const OF_A_JOB = /^REELHOST_(?:CHILD$|OWNER$|RESIDENT$|MEASURED$|JOB_ID$|JOB_STATE_DIR$|USES_)/;

/** The environment without the variables that describe the calling job, if a job calls. */
export function outsideJob<Value>(env: Readonly<Record<string, Value>>): Record<string, Value> {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !OF_A_JOB.test(name)));
}
