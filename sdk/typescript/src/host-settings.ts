/** What `reelhost up` tells an executor through its environment. An invalid value counts as absent. */

/** No job runs longer. */
export const MAX_GRACE_MS = 86_400_000;

export interface HostSettings {
  /** The executor's name in the configuration. */
  readonly name: string | undefined;
  readonly stopGraceMs: number | undefined;
  readonly logsJson: boolean;
  /** The operator sets it in the executor's `env`. */
  readonly keepDaemons: boolean;
}

export function hostSettings(): HostSettings {
  const {
    REELHOST_EXECUTOR_NAME: name = '',
    REELHOST_STOP_GRACE_MS: grace = '',
    REELHOST_LOG_FORMAT: format,
    REELHOST_KEEP_DAEMONS: keepDaemons,
  } = process.env;
  return {
    // Leaves room for a suffix in the 128 bytes of a runtime id.
    name: name !== '' && Buffer.byteLength(name) <= 120 ? name : undefined,
    stopGraceMs: /^\d{1,9}$/.test(grace) ? Math.min(Number(grace), MAX_GRACE_MS) : undefined,
    logsJson: format === 'json',
    keepDaemons: keepDaemons === '1',
  };
}
