/**
 * Measures how much of its timeout an execution has used. It counts on the host's monotonic clock, which survives a
 * restart of the broker and stops while the host is suspended. It pauses while the executor reports the work as `held`.
 */
export interface RunClock {
  /** The execution's start, moved forward by the time for which the clock was paused. */
  readonly since: number;
  /** When the clock was paused, or null while it runs. */
  readonly heldAt: number | null;
}

export function usedMs({ since, heldAt }: RunClock, now: number): number {
  return Math.max(0, (heldAt ?? now) - since);
}

/** Returns a copy of the clock that is paused (`isHeld`) or running from `now` on. */
export function setHeld(clock: RunClock, isHeld: boolean, now: number): RunClock {
  return { since: now - usedMs(clock, now), heldAt: isHeld ? now : null };
}
