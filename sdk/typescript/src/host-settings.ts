/**
 * Reads the settings that `reelhost up` passes to an executor through its environment. An invalid value counts as
 * absent.
 */

/** The longest grace period of a stop: one day. */
export const MAX_GRACE_MS = 86_400_000;

export interface HostSettings {
  /** The executor's name in the configuration. */
  readonly name: string | undefined;
  readonly stopGraceMs: number | undefined;
  readonly logsJson: boolean;
  /** The default of `keepDaemons`. The operator sets `REELHOST_KEEP_DAEMONS` in the executor's `env`. */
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
    // Accept at most 120 bytes, because the name, perhaps with a suffix, becomes a runtime id of at most 128 bytes.
    name: name !== '' && Buffer.byteLength(name) <= 120 ? name : undefined,
    stopGraceMs: /^\d{1,9}$/.test(grace) ? Math.min(Number(grace), MAX_GRACE_MS) : undefined,
    logsJson: format === 'json',
    keepDaemons: keepDaemons === '1',
  };
}
