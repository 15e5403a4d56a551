/**
 * Finds the running jobs that cannot end while the host takes no new work. A pause or a stop must not wait for them.
 */

import type { Execution } from '../model/execution.js';
import type { Job } from '../model/job.js';
import { type HeldWaiters, passiveWaiters, stalledWaiters, withEnclosingRuns } from '../sharing/nested-waits.js';
import { serversOf } from '../sharing/servers.js';
import type { Core } from '../state.js';
import { runsBehind } from '../steps/deadlock.js';
import { isPausedFor } from './placement.js';

export function heldWaiters(core: Core): HeldWaiters {
  const behind = (
    isHeld: (job: Job) => boolean,
    withOwn: boolean = core.policy.startsOwnJobs,
  ): ReadonlySet<Execution> => runsBehind(core, [...withEnclosingRuns(core, passiveWaiters(core, isHeld, withOwn))]);
  const isPaused = (job: Job): boolean =>
    isPausedFor(core, job, null) && serversOf(core, job).every((peer) => isPausedFor(core, job, peer));
  return { byStop: behind(() => true), byDrain: behind(() => true, true), byPause: behind(isPaused) };
}

/**
 * Flags the executions that wait for jobs which cannot start during the host's stop. Call it after a change of the
 * policy. The flag cannot be computed later, when an execution is interrupted, because its waiting client has
 * disconnected by then.
 */
export function markHeldByStop(core: Core): void {
  if (!core.policy.draining) return;
  for (const run of [...heldWaiters(core).byStop, ...stalledWaiters(core)])
    if (run.connection?.rules.draining === true) run.isHeldByStop = true;
}
