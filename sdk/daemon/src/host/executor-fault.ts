/**
 * Defines how an executor reports to `reelhost health` that a fault of the host keeps it from working. The executor
 * withdraws its tasks and registers {@link EXECUTOR_FAULT_TASK} instead, with the fault as attributes. The report
 * therefore ends with the executor's connection, and is never stale.
 */

export const EXECUTOR_FAULT_TASK = 'reelhost.fault.v1';

export type ExecutorFault = {
  /** A stable identifier of the fault, such as `sandbox_unavailable`. */
  readonly code: string;
  readonly message: string;
  readonly fix: string | null;
};

/**
 * The environment variable in which `up` tells an executor that restarts after standby the {@link sandboxStrength} it
 * had before. If its sandbox is now weaker, the executor reports a fault.
 */
export const MIN_SANDBOX_VARIABLE = 'REELHOST_MIN_SANDBOX_STRENGTH';

/** Returns 0 without a sandbox, 1 if the sandbox isolates the files, and 2 if it isolates the network too. */
export function sandboxStrength({ name, network }: { readonly name: unknown; readonly network: unknown }): number {
  return Number(name !== 'none') + Number(network === 'closed');
}
