/**
 * Derives the phase of a job that the bridge has accepted.
 *
 * - `held`: the engine may send ops. The job becomes `stopping` when the bridge ends it.
 * - `stopping`: the terminal message is journaled, and the work is being stopped. The job becomes `owed` when the work
 *   has stopped, or `sent` if the message's deadline comes first.
 * - `owed`: the work has stopped, and the terminal message has yet to be sent on the current connection.
 * - `closed`: the `close` op is answered, which ends the job at ReelBolt's gateway. `complete` has yet to be sent.
 * - `sent`: the terminal message is sent. The job is removed when the reply to a later heartbeat confirms it.
 * - `silent`: the gateway did not resume the job after a reconnect, so no terminal message is due. A `cancel` makes the
 *   job `stopping` or `owed`.
 *
 * When the connection ends, a `closed` or `sent` job goes back to `stopping` or `owed`, and a `silent` job is removed.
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
 * Whether the job's engine client would replay it after losing its session. The result may be undefined for a job that
 * a bridge up to 0.4.0 journaled, because its kind of gateway is unknown until the job is resumed.
 */
export function isReplayed({ atOwnGateway, jobType }: Assignment): boolean | undefined {
  return jobType === CONTAINER_JOB_TYPE || atOwnGateway;
}

/** Whether the job may still have work to do. It has none once it is ending or runs its final op, `close`. */
export function hasWorkLeft({ ending, op }: Assignment): boolean {
  return ending === null && op?.op !== 'close';
}

/**
 * Whether the job is a Remotion session of ReelBolt, and the host is paused or draining. If the session ended now,
 * ReelBolt's engine would not replay it on this host.
 */
export function cannotBeRebuilt({ link, paused, availability }: BridgeState, job: Assignment): boolean {
  const isDraining = paused || availability.blocker !== null || (link.phase === 'open' && link.drainSent);
  return isDraining && job.jobType === CONTAINER_JOB_TYPE && job.atOwnGateway === false;
}
