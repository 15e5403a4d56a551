/** The benchmark executor. `@reelhost/daemon/benchmark` describes its tasks. */
import { createLog, exitOnCrash } from '@reelhost/daemon';
import { ExitCode } from '@reelhost/daemon/exit-codes';
import type { CheckResult } from '@reelhost/daemon/host-check';
import { describeOptions, UsageError } from '@reelhost/session-ops/options';
import { OPTIONS, readCommandLine, SWITCHES } from './options.js';

const USAGE = [
  'usage: reelhost executor benchmark --socket PATH --allow-registry URL [options]\n',
  'Runs benchmarks from OCI images, in containers on pinned CPUs.\n',
  ...Object.entries(SWITCHES).map(([flag, help]) => `  ${flag.padEnd(27)}${help}`),
  describeOptions(OPTIONS),
].join('\n');

/** Runs the executor until a signal ends it. @returns the exit code: 0 stopped, 1 unexpected, 2 usage */
export async function run(argv: string[]): Promise<number> {
  let options: ReturnType<typeof readCommandLine>;
  try {
    options = readCommandLine(argv);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(`${error.message}\n\n${USAGE}`);
    return ExitCode.usage;
  }
  if (options === 'help') process.stdout.write(USAGE);
  if (typeof options === 'string') return ExitCode.done;
  const log = createLog('benchmark', options['log-level']);
  const endCrashWatch = exitOnCrash('benchmark');
  try {
    // Imported late, because `--check` runs before each start.
    const { serve } = await import('./serve.js');
    await serve(options, log);
    return ExitCode.done;
  } catch (error) {
    log.fatal({ event: 'executor.failed', reason: (error as Error).message, error: (error as Error).stack });
    return ExitCode.unexpected;
  } finally {
    endCrashWatch();
  }
}

/** For `reelhost doctor`, with the variables and arguments that the executor would get. It runs a trial container. */
export async function checkHost(variables: NodeJS.ProcessEnv, args: readonly string[] = []): Promise<CheckResult[]> {
  const options = readCommandLine(args, variables);
  if (typeof options === 'string') return [];
  return (await import('./host-checks.js')).hostChecks(options, variables);
}
