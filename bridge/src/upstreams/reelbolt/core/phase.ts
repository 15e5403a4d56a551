/**
 * Derives the phase of an assignment. The arrows show the transitions.
 *
 * - `held`: the engine may send ops. → `stopping` when its end is decided, `silent` if it is not resumed.
 * - `stopping`: the terminal message is committed, and the work is stopping. → `owed` when it has stopped, `sent` at
 *   the deadline.
 * - `owed`: the terminal message is pending, and waits for a connection. → `sent`.
 * - `closed`: `close` is answered, which ends the job at the gateway. → `sent`, or `owed` after a disconnect.
 * - `sent`: the gateway may have read the message. → removed after a later heartbeat, `owed` after a disconnect.
 * - `silent`: no message is pending. → `stopping` or `owed` when a cancel comes, removed after a disconnect.
 */
import { CONTAINER_JOB_TYPE } from '@reelhost/reelbolt-protocol';
import type { Assignment, BridgeState } from './state.js';

export type Phase = 'held' | 'stopping' | 'owed' | 'closed' | 'sent' | 'silent';

export function phaseOf(state: BridgeState, { jobId, ending }: Assignment): Phase {
  if (ending === null) return 'held';
  if (ending.terminal === null) return 'silent';
  if (ending.sent !== null) return 'sent';
  if (ending.closeAnswer !== undefined) return 'closed';
  return isTearingDown(state, jobId) ? 'stopping' : 'owed';
}

/** Whether the job's session is still being closed at the broker. */
export function isTearingDown(state: BridgeState, jobId: string): boolean {
  for (const teardown of state.teardowns.values()) if (teardown.jobId === jobId) return true;
  return false;
}

/**
 * Whether the engine replays the job if its session is lost. The result may be undefined for a job from an earlier
 * version's journal, until a gateway has resumed it.
 */
export function isReplayed({ atOwnGateway, jobType }: Assignment): boolean | undefined {
  return jobType === CONTAINER_JOB_TYPE || atOwnGateway;
}

/** False if the job is ending or runs its `close` op, by which time it has delivered its results. */
export function hasWorkLeft({ ending, op }: Assignment): boolean {
  return ending === null && op?.op !== 'close';
}

/** Whether this is a Remotion session that ReelBolt's engine would not replay on this host if it ended now. */
export function cannotBeRebuilt({ link, paused, availability }: BridgeState, job: Assignment): boolean {
  const isDraining = paused || availability.blocker !== null || (link.phase === 'open' && link.drainSent);
  return isDraining && job.jobType === CONTAINER_JOB_TYPE && job.atOwnGateway === false;
}
