/** Exports the exit codes that all daemons share, and defines the error that ends a command with one of them. */
import { ExitCode, type ExitCodeValue } from '@reelhost/daemon/process/exit-codes';

export { ExitCode, type ExitCodeValue } from '@reelhost/daemon/process/exit-codes';

/** An expected failure. `main` prints the message without a stack, and exits with the code. */
export class CommandError extends Error {
  override readonly name = 'CommandError';

  /**
   * @param code the exit code
   * @param message one sentence: what is wrong and what to do about it
   */
  constructor(
    readonly code: ExitCodeValue,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** The error for a mistake on the command line. */
export function usage(message: string): CommandError {
  return new CommandError(ExitCode.usage, message);
}
