/** What a command does next on its way to a host. The loops in client/ observe, and carry the answer out. */

/** The host that this command has started. `not needed`: another command has started one first. */
export type OwnHost = 'none' | 'running' | 'killed' | 'failed' | 'not needed';

export interface BrokerAbsence {
  /** What the command wants if no host runs: to start one, to wait for one, or only to know. */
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

/** Nothing answers at the socket. A living `up` starts its next broker, so its host is never absent or started again. */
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
  /** What the executor itself reports. */
  readonly fault: { readonly isAtStart: boolean } | undefined;
  readonly isStopping: boolean;
  readonly isOnDemand: boolean;
  readonly isWithinJob: boolean;
  readonly ownHost: OwnHost;
  /** An executor that `up` does not list has had time to connect. */
  readonly isPastGrace: boolean;
  readonly isLate: boolean;
}

/** `end host`: fail, but first end the host if it is idle. The fix may be in PATH or a variable, which only a new host sees. */
export type FfmpegAction = 'wait' | 'submit' | 'fail' | 'end host';

/** The broker answers, but no executor runs ffmpeg. */
export function withoutFfmpeg(seen: FfmpegAbsence): FfmpegAction {
  const { executor, fault, isPastGrace } = seen;
  // The executor will not come back. Unless the host ends soon, the job waits at the broker. It cannot end under a job.
  if (seen.isStopping) return isPastGrace || seen.isWithinJob ? 'submit' : 'wait';
  const isOverdue = executor === 'unlisted' ? isPastGrace : seen.isLate;
  if (fault === undefined && executor !== 'unusable' && seen.ownHost !== 'failed' && !isOverdue) return 'wait';
  // After a later fault the host is left running: a new one might fall back to no sandbox.
  return (fault?.isAtStart ?? executor === 'unusable') && seen.isOnDemand ? 'end host' : 'fail';
}
