/** Decides a command's next action while it waits for a host. The loops in client/ poll, and carry out the action. */

/** The host that this command has started. `not needed`: another command has started one first. */
export type OwnHost = 'none' | 'running' | 'killed' | 'failed' | 'not needed';

export interface BrokerAbsence {
  /** What the command wants if no host runs: to start one, to wait for one, or only to learn that none runs. */
  readonly wants: 'start' | 'wait' | 'know';
  readonly isUpRunning: boolean;
  readonly ownHost: OwnHost;
  /** The command has waited as long as it may. */
  readonly isLate: boolean;
}

export type BrokerAction =
  | 'wait'
  | 'start host'
  | 'forget own host'
  | 'start over'
  | 'no host'
  | 'broker away'
  | 'start failed';

/**
 * Decides what to do when no broker answers at the socket. A running `up` restarts its broker, so such a host does not
 * count as absent, and no second one is started.
 */
export function withoutBroker({ wants, isUpRunning, ownHost, isLate }: BrokerAbsence): BrokerAction {
  if (ownHost === 'killed') return 'start over';
  if (ownHost !== 'none') {
    if (ownHost === 'failed' || isLate) return 'start failed';
    return ownHost === 'not needed' ? 'forget own host' : 'wait';
  }
  if (isUpRunning) return isLate ? 'broker away' : 'wait';
  if (wants === 'start') return 'start host';
  return wants === 'wait' && !isLate ? 'wait' : 'no host';
}

export interface FfmpegAbsence {
  /** The ffmpeg executor, as `up` reports it. */
  readonly executor: 'unlisted' | 'starting' | 'unusable';
  /** The fault that the executor itself reports, if any. */
  readonly fault: { readonly isAtStart: boolean } | undefined;
  readonly isStopping: boolean;
  readonly isOnDemand: boolean;
  readonly isWithinJob: boolean;
  readonly ownHost: OwnHost;
  /** The command has waited long enough for an executor to connect, even one that `up` does not list. */
  readonly isPastGrace: boolean;
  readonly isLate: boolean;
}

/**
 * `end host` means to fail, but first to stop the host if it is idle. The user may fix the fault through PATH or
 * another variable, which only a new host would see.
 */
export type FfmpegAction = 'wait' | 'submit' | 'fail' | 'end host';

/** Decides what to do when the broker answers, but no executor runs ffmpeg. */
export function withoutFfmpeg(seen: FfmpegAbsence): FfmpegAction {
  const { executor, fault, isPastGrace } = seen;
  // A stopping host does not restart the executor. Unless the host ends soon, submit the job, which then waits at the
  // broker. A command within a job submits at once, because the host cannot end while that job runs.
  if (seen.isStopping) return isPastGrace || seen.isWithinJob ? 'submit' : 'wait';
  const isOverdue = executor === 'unlisted' ? isPastGrace : seen.isLate;
  if (fault === undefined && executor !== 'unusable' && seen.ownHost !== 'failed' && !isOverdue) return 'wait';
  // Do not end the host for a fault that arose after the executor's start, because a new host might fall back to
  // running without a sandbox.
  return (fault?.isAtStart ?? executor === 'unusable') && seen.isOnDemand ? 'end host' : 'fail';
}
