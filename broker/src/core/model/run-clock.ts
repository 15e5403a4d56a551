/**
 * How much of its timeout an execution has used. It counts on the host's monotonic clock, which outlasts the broker and
 * stands still while the host is suspended. Time in which the work is held does not count.
 */
export interface RunClock {
  /** The start, moved forward by the time that the work was held. */
  readonly since: number;
  /** Null unless the work is held. */
  readonly heldAt: number | null;
}

export function usedMs({ since, heldAt }: RunClock, now: number): number {
  return Math.max(0, (heldAt ?? now) - since);
}

/** The same clock, held or running from now on. */
export function setHeld(clock: RunClock, isHeld: boolean, now: number): RunClock {
  return { since: now - usedMs(clock, now), heldAt: isHeld ? now : null };
}
