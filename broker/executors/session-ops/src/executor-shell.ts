/**
 * Runs the process of a built-in executor: handles usage errors, `--help` and `--check`, creates its log, and turns
 * faults into exit codes.
 */
import { createLog, exitOnCrash, type Logger, type LogLevel } from '@reelhost/daemon/log/daemon-log';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { usageText } from '@reelhost/daemon/process/usage-text';
import { ExecutorUnusable } from './executor-unusable.js';
import { keepBundle } from './kept-code.js';
import { UsageError } from './options.js';

interface ExecutorProgram<Invocation> {
  readonly name: string;
  readonly usage: string;
  /** Reads the command line. @throws UsageError */
  read(): Invocation | 'help' | 'check';
  logLevel(invocation: Invocation): LogLevel;
  /** Resolves when a signal has ended the executor. */
  serve(invocation: Invocation, log: Logger): Promise<void>;
}

/** @returns the exit code: 0 stopped, 1 unexpected, 2 usage, 78 not usable on this host */
export async function runExecutor<Invocation extends object>(program: ExecutorProgram<Invocation>): Promise<number> {
  let invocation: Invocation | 'help' | 'check';
  try {
    invocation = program.read();
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(usageText(`executor ${program.name}`, error.message));
    return ExitCode.usage;
  }
  if (invocation === 'help') process.stdout.write(program.usage);
  if (typeof invocation === 'string') return ExitCode.done;
  const log = createLog(program.name, program.logLevel(invocation));
  const endCrashWatch = exitOnCrash(program.name);
  try {
    keepBundle(import.meta.url);
    await program.serve(invocation, log);
    return ExitCode.done;
  } catch (error) {
    if (error instanceof ExecutorUnusable) {
      log.error({ event: 'executor.unusable', code: error.name, reason: error.message });
      return ExitCode.badConfig;
    }
    const { message, stack } = error as Error;
    log.fatal({ event: 'executor.failed', reason: message, error: String(stack ?? error) });
    return ExitCode.unexpected;
  } finally {
    endCrashWatch();
  }
}
