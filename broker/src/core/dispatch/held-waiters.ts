/**
 * Finds the running jobs that cannot end while the host takes no new work. A pause or a stop must not wait for them.
 */

import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import { type HeldWaiters, passiveWaiters, stalledWaiters, withEnclosingRuns } from '../sharing/nested-waits.js';
import { serversOf } from '../sharing/servers.js';
import type { Core } from '../state.js';
import { runsBehind } from '../steps/deadlock.js';
import { runsBehindPauses } from './named-pauses.js';
import { isPausedFor } from './placement.js';

export function heldWaiters(core: Core): HeldWaiters {
  const named = runsBehindPauses(core);
  const behind = (
    isHeld: (job: Job) => boolean,
    withOwn: boolean = core.policy.startsOwnJobs,
  ): ReadonlySet<Execution> =>
    runsBehind(core, [...named, ...withEnclosingRuns(core, passiveWaiters(core, isHeld, withOwn))]);
  const isPaused = (job: Job): boolean =>
    isPausedFor(core, job, null) && serversOf(core, job).every((peer) => isPausedFor(core, job, peer));
  return { byStop: behind(() => true), byDrain: behind(() => true, true), byPause: behind(isPaused) };
}

/**
 * While the host is stopping, sets `isHeldByStop` on each execution of a draining executor that waits for a job which
 * cannot start. Call it after a change of the policy. The flag explains a later interruption, but cannot be computed
 * then, because the client through which the execution waited has already disconnected.
 */
export function markHeldByStop(core: Core): void {
  if (!core.policy.draining) return;
  for (const run of [...heldWaiters(core).byStop, ...stalledWaiters(core)])
    if (run.connection?.rules.draining === true) run.isHeldByStop = true;
}
