/**
 * Decides when a runner that keeps failing gets no work. A strike is a failure of the host since its last successful
 * job. A quarantine is computed from the strikes and never stored, so all replicas agree on it, even after a restart.
 *
 * The strikes of an offered task are counted separately, and their quarantine applies only to that task.
 */
import type { GatewayLimits } from './limits.js';

export interface Strike {
  /** The execution and step. All attempts at one piece of work share it. */
  readonly workId: string;
  readonly failedAt: number;
  readonly code: string;
  readonly message: string;
  /** Whether the input may be the cause. Such a strike starts no quarantine, but counts as a failed trial. */
  readonly isExcused?: boolean;
  /** When the failed job started. */
  readonly startedAt?: number | null;
}

/** The runner gets no job before `until`, then one at a time until one succeeds. The reason is the latest strike's. */
export interface Quarantine<Time = number> {
  readonly since: Time;
  readonly until: Time;
  /** The number of different pieces of work that failed. */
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
  let nextMs = rules.quarantineMs;
  let until = 0;
  let crashedAt = Number.NEGATIVE_INFINITY;
  for (const { workId, failedAt, code, message, isExcused, startedAt } of strikes) {
    // Count an executor's crash once, because it ends all running jobs, whichever of them caused it.
    const isSameCrash = code === CRASH && (startedAt ?? failedAt) < crashedAt;
    if (code === CRASH && !isSameCrash) crashedAt = failedAt;
    if (isExcused !== true && !isSameCrash) works.add(workId);
    if (works.size < rules.quarantineAfter) continue;
    // Jobs that were running already fail too. Only a failed trial extends the quarantine.
    if (failedAt >= until) {
      until = failedAt + Math.min(nextMs, rules.longestQuarantineMs);
      nextMs *= 2;
    }
    quarantine = { since: quarantine?.since ?? failedAt, until, failures: works.size, code, message };
  }
  return quarantine;
}

/** How many jobs a quarantined runner may hold. */
export function slotLimitOf({ until }: Quarantine, now: number): number {
  return now < until ? 0 : 1;
}
