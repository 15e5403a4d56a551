/**
 * `reelhost up` starts an executor unattended, so a built-in one never exits over what the host lacks: it connects,
 * reports a fault and keeps trying. Started by hand, it exits, because somebody reads its exit code.
 */
import type { ExecutorFault } from './executor-fault.js';

/** `up` sets it to 1 for its built-in executors. A line on their standard input then means: retry now. */
export const RETRY_FAULTS_VARIABLE = 'REELHOST_RETRY_FAULTS';

/** The attributes of the fault of such an executor. */
export type RetriedFault = ExecutorFault & {
  /** When the attempt that last found it began, in Unix milliseconds. */
  readonly triedAt: number;
  /** This process has never been able to work. */
  readonly isAtStart: boolean;
};
