/**
 * How an assignment ends, on one page.
 *
 * - `held`: the engine may send ops. → `stopping` when its end is decided, `silent` when not resumed.
 * - `stopping`: the last message is committed, the work stops. → `owed` when it has stopped, `sent` at the deadline.
 * - `owed`: the message waits for a connection. → `sent`.
 * - `closed`: `close` is answered, which ends the job at the gateway. → `sent`, or `owed` without the connection.
 * - `sent`: the gateway may have read it. → forgotten after a later heartbeat, `owed` without the connection.
 * - `silent`: nothing is owed. → `stopping` or `owed` when a cancel comes, forgotten with the connection.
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

/** Whether something of this job still runs here. */
export function isTearingDown(state: BridgeState, jobId: string): boolean {
  for (const teardown of state.teardowns.values()) if (teardown.jobId === jobId) return true;
  return false;
}

/** Undefined for a job of an earlier version's journal, until a gateway has resumed it. */
export function isReplayed({ atOwnGateway, jobType }: Assignment): boolean | undefined {
  return jobType === CONTAINER_JOB_TYPE || atOwnGateway;
}

/** A job whose `close` is running has delivered its results. */
export function hasWorkLeft({ ending, op }: Assignment): boolean {
  return ending === null && op?.op !== 'close';
}

/** Whether this is a Remotion session that ReelBolt's engine would not rebuild on this host if it ended now. */
export function cannotBeRebuilt({ link, paused, availability }: BridgeState, job: Assignment): boolean {
  const isDraining = paused || availability.blocker !== null || (link.phase === 'open' && link.drainSent);
  return isDraining && job.jobType === CONTAINER_JOB_TYPE && job.atOwnGateway === false;
}
