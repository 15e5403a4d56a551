/**
 * Decides when a runner that keeps failing gets no work. A strike is a failure that counts towards a runner's
 * quarantine. It is cleared when a later job succeeds on that runner, or after a day. A quarantine is computed from the
 * strikes and never stored, so all replicas agree on it, even after a restart.
 *
 * The strikes of an offered task are counted separately, and their quarantine applies only to that task.
 */
import { backoffMs } from '@reelhost/daemon/backoff';
import type { GatewayLimits } from './limits.js';

export interface Strike {
  /**
   * Identifies the failed work by its execution id and step id, so all attempts at the same work have the same value.
   */
  readonly workId: string;
  readonly failedAt: number;
  readonly code: string;
  readonly message: string;
  /**
   * Whether the job's input may have caused the failure. Such a failure cannot start a runner's first quarantine, but
   * it does start another one if it happens in the trial job after a quarantine.
   */
  readonly isExcused?: boolean;
  /** When the failed job started. */
  readonly startedAt?: number | null;
}

/**
 * A runner's quarantine. The runner gets no job before `until`, and then one trial job at a time until one succeeds.
 * `code` and `message` describe its latest failure.
 */
export interface Quarantine<Time = number> {
  readonly since: Time;
  readonly until: Time;
  /** The number of failures that count towards the quarantine. Those with the same `workId` count once. */
  readonly failures: number;
  readonly code: string;
  readonly message: string;
}

/** The error code of a task whose executor has died. */
export const CRASH = 'executor_lost';

type Rules = Pick<GatewayLimits, 'quarantineAfter' | 'quarantineMs' | 'longestQuarantineMs'>;

/** Returns the quarantine that one runner's strikes cause, if any. Pass the strikes oldest first. */
export function quarantineOf(strikes: readonly Strike[], rules: Rules): Quarantine | undefined {
  const works = new Set<string>();
  let quarantine: Quarantine | undefined;
  const backoff = { firstMs: rules.quarantineMs, maxMs: rules.longestQuarantineMs };
  let rounds = 0;
  let until = 0;
  let crashedAt = Number.NEGATIVE_INFINITY;
  for (const { workId, failedAt, code, message, isExcused, startedAt } of strikes) {
    // Count an executor's crash only once, because it fails all of its running jobs, whichever of them caused it.
    const isSameCrash = code === CRASH && (startedAt ?? failedAt) < crashedAt;
    if (code === CRASH && !isSameCrash) crashedAt = failedAt;
    if (isExcused !== true && !isSameCrash) works.add(workId);
    if (works.size < rules.quarantineAfter) continue;
    // Extend the quarantine only for a failure after its end time. An earlier failure comes from a job that was already
    // running when the quarantine began.
    if (failedAt >= until) {
      until = failedAt + backoffMs(backoff, rounds);
      rounds += 1;
    }
    quarantine = { since: quarantine?.since ?? failedAt, until, failures: works.size, code, message };
  }
  return quarantine;
}

/** How many jobs a quarantined runner may hold. */
export function slotLimitOf({ until }: Quarantine, now: number): number {
  return now < until ? 0 : 1;
}
