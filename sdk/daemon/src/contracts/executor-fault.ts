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

/** `up` sets it for an executor that returns from standby: the {@link sandboxStrength} below which it has a fault. */
export const MIN_SANDBOX_VARIABLE = 'REELHOST_MIN_SANDBOX_STRENGTH';

/** 0 without a sandbox, 1 if it closes the files, 2 if it closes the network too. */
export function sandboxStrength({ name, network }: { readonly name: unknown; readonly network: unknown }): number {
  return Number(name !== 'none') + Number(network === 'closed');
}
