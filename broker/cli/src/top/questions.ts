/**
 * Builds the confirmations of `top` that state an action's consequences for a gateway's customer. Each is meant to fit
 * two rows of 80 columns.
 */
import type { BridgeJob } from '@reelhost/daemon/host/host-files';
import { NEEDS_ANOTHER_MACHINE, withPauseLimits } from '../client/jobs/interruption-effects.js';
import type { HostStatus } from '../status/host-status.js';
import { count, formatMoment } from '../terminal/amounts.js';
import type { JobRow } from './snapshot.js';

export function pauseQuestion(host: HostStatus): string {
  const held = heldJobs(host);
  const moved = held.filter(({ isReplayed, staysInPause }) => isReplayed !== false && !staysInPause).length;
  const except = held.some(({ isReplayed, staysInPause }) => isReplayed && staysInPause)
    ? ', but Remotion runs on'
    : '';
  const [first] = withPauseLimits(held);
  const effect = moved === 0 ? 'Jobs are suspended' : `It hands ${count(moved, 'job')} back and suspends the others`;
  const risk = first?.isReplayed
    ? 'A workspace is lost unless you resume'
    : 'A workflow run fails unless you resume and finish';
  const consequence = first && ` ${risk} by ${formatMoment(new Date(first.resumeBy))}.`;
  return `Pause now? ${effect}${except}.${consequence ?? ''}`;
}

/** Builds the question before a cancel. The consequence comes first, because a long question is cut in its middle. */
export function cancelQuestion(host: HostStatus, { id, shortId, name }: JobRow): string {
  const { isReplayed, drainsAfterCancel } = heldJobs(host).find(({ jobId }) => jobId === id) ?? {};
  if (isReplayed === false) return `Its workflow run fails and must be started again. Cancel ${shortId}, ${name}?`;
  if (drainsAfterCancel) return `Its ${NEEDS_ANOTHER_MACHINE}. Hand back ${shortId}, ${name}?`;
  return `${isReplayed ? 'Hand back' : 'Cancel'} ${shortId}, ${name}?`;
}

/**
 * Returns the bridge's jobs that are not ending. They count even if the bridge is down, because its next process takes
 * them over.
 */
function heldJobs({ bridge }: HostStatus): BridgeJob[] {
  return bridge.jobs.filter(({ ending }) => !ending);
}
