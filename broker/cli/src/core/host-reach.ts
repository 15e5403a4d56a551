/** Decides a command's next action while it waits for a host. The loops in client/ poll, and carry out the action. */

/**
 * The state of the host that this command has started. `not needed` means that it has exited, because another command
 * had started a host first.
 */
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
 * What a command does next while no executor runs ffmpeg. `end host` is like `fail`, but first stops the host if it is
 * idle, because only a new host would see a fix that the user makes in PATH or another variable.
 */
export type FfmpegAction = 'wait' | 'submit' | 'fail' | 'end host';

/** Decides what to do when the broker answers, but no executor runs ffmpeg. */
export function withoutFfmpeg(seen: FfmpegAbsence): FfmpegAction {
  const { executor, fault, isPastGrace } = seen;
  // A stopping host does not restart the executor. Wait briefly for the host to end, and then submit the job anyway, so
  // that it waits at the broker. A command within a job submits at once, because the host cannot end while that job
  // runs.
  if (seen.isStopping) return isPastGrace || seen.isWithinJob ? 'submit' : 'wait';
  const isOverdue = executor === 'unlisted' ? isPastGrace : seen.isLate;
  if (fault === undefined && executor !== 'unusable' && seen.ownHost !== 'failed' && !isOverdue) return 'wait';
  // End an on-demand host only if its executor could not start properly. A later fault may be a sandbox that has
  // stopped working, and a new host might then fall back to running without one.
  return (fault?.isAtStart ?? executor === 'unusable') && seen.isOnDemand ? 'end host' : 'fail';
}
