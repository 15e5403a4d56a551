/**
 * The time limit for probes that test what an executor can do. It is long, because after a timeout the executor would
 * run without its sandbox, or offer fewer features. A probe needs less than a second of CPU time, but can wait long for
 * it on a host that is booting or busy.
 */
export const SLOW_PROBE_TIMEOUT_MS = 120_000;
