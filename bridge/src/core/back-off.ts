/** Computes the wait before the next dial, if no close code prescribes one. */
import { backoffMs } from '@reelhost/daemon/backoff';

const FIRST_MS = 1_000;
const CAP_MS = 60_000;
/**
 * The longest wait while a job or its result depends on reconnecting. It allows at least four dials within one 45 s
 * lease.
 */
const URGENT_CAP_MS = 5_000;

/** Exponential back-off with full jitter. The jitter is applied after the cap, so that capped waits still vary. */
export function redialMs(attempt: number, random: number, isUrgent: boolean): number {
  return Math.round(random * backoffMs({ firstMs: FIRST_MS, maxMs: isUrgent ? URGENT_CAP_MS : CAP_MS }, attempt));
}

export function between(range: readonly [number, number], random: number): number {
  return Math.round(range[0] + random * (range[1] - range[0]));
}
