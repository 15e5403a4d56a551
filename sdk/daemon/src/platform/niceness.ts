/**
 * The nice values of jobs. With `low`, the owner's programs get three times a job's CPU time, and with `lowest` nearly
 * all.
 */
export const NICENESS = { low: 5, lowest: 19 } as const;
