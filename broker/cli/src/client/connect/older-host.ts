/**
 * Builds the error for a request that the running host is too old for. After an upgrade, a host runs its old code until
 * it restarts.
 */
import { CommandError, ExitCode, type ExitCodeValue } from '../../exit-codes.js';

/**
 * Returns the error that says that the host is too old for `feature`, which is a flag or a noun phrase such as
 * "queueing a command".
 */
export function olderHostError(feature: string, exitCode: ExitCodeValue = ExitCode.unhealthy): CommandError {
  const advice = 'stop it with "reelhost stop --wait", and start it again';
  return new CommandError(
    exitCode,
    `the running host is an older version, which does not support ${feature}; ${advice}`,
  );
}
