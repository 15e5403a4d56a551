/**
 * Measures how long the last execution of a job was suspended. Unlike `RunClock`, this record is kept after the job has
 * ended, and counts wall time.
 */
export interface Suspension {
  /** The sum of the periods that have ended. */
  readonly ms: number;
  /** UTC ms at which the current period began; null while the work runs. */
  readonly since: number | null;
}

export function suspendedMs({ ms, since }: Suspension, wallMs: number): number {
  return ms + Math.max(0, wallMs - (since ?? wallMs));
}

/** Begins or ends a period of suspension. Returns `before` itself if nothing changes. */
export function setSuspended(before: Suspension | null, isSuspended: boolean, wallMs: number): Suspension | null {
  if (isSuspended === ((before?.since ?? null) !== null)) return before;
  return { ms: before === null ? 0 : suspendedMs(before, wallMs), since: isSuspended ? wallMs : null };
}
