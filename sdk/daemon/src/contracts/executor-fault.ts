/**
 * How an executor tells `reelhost health` that a fault of the host keeps it from working. It withdraws its tasks and
 * registers this one instead, with the fault as attributes. So the fault ends with its connection, and is never stale.
 */

export const EXECUTOR_FAULT_TASK = 'reelhost.fault.v1';

export type ExecutorFault = {
  /** Stable, such as `sandbox_unavailable`. */
  readonly code: string;
  readonly message: string;
  readonly fix: string | null;
};
