/**
 * Defines how built-in executors retry after a fault. `reelhost up` starts them unattended, so they never exit because
 * the host lacks something. They connect, report a fault and keep trying. An executor that was started by hand exits,
 * because somebody reads its exit code.
 */
import type { ExecutorFault } from './executor-fault.js';

/**
 * `up` sets this variable to 1 for its built-in executors. A line on their standard input then makes them retry at
 * once.
 */
export const RETRY_FAULTS_VARIABLE = 'REELHOST_RETRY_FAULTS';

/** The fault that a built-in executor reports while it keeps retrying. */
export type RetriedFault = ExecutorFault & {
  /** The start of the latest attempt that found the fault, in Unix milliseconds. */
  readonly triedAt: number;
  /** Whether the executor has been unable to work ever since its process started. */
  readonly isAtStart: boolean;
};
