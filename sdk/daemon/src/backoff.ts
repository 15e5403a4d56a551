/** Computes exponential backoffs. A caller that needs jitter applies it to the result, so that capped waits vary too. */

export interface Backoff {
  readonly firstMs: number;
  readonly maxMs: number;
}

/** Returns `firstMs`, doubled for each of the `earlierWaits`, and at most `maxMs`. A negative count is taken as 0. */
export function backoffMs({ firstMs, maxMs }: Backoff, earlierWaits: number): number {
  return Math.min(maxMs, firstMs * 2 ** Math.max(0, earlierWaits));
}
