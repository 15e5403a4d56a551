/** `low`: the owner's own programs get three times the CPU time of a job. `lowest`: they get nearly all of it. */
export const NICENESS = { low: 5, lowest: 19 } as const;
