/** Starts the benchmark executor. `@reelhost/daemon/tasks/benchmark` describes its tasks. */
import type { CheckResult } from '@reelhost/daemon/host/host-check';
import { runExecutor } from '@reelhost/session-ops/executor-shell';
import { describeOptions, readOptions } from '@reelhost/session-ops/options';
import { OPTIONS, type Options } from './options.js';

const USAGE = `usage: reelhost executor benchmark --socket PATH --allow-registry URL [options]

Runs benchmarks from OCI images, in containers on pinned CPUs.

${describeOptions(OPTIONS)}`;

/** Runs the executor until a signal ends it. @returns the exit code: 0 stopped, 1 unexpected, 2 usage */
export function run(argv: string[]): Promise<number> {
  return runExecutor<Options>({
    name: 'benchmark',
    usage: USAGE,
    read: () => readOptions(OPTIONS, argv),
    logLevel: (options) => options['log-level'],
    // Import the server lazily, because `--check` runs before each start and does not need it.
    serve: async (options, log) => (await import('./serve.js')).serve(options, log),
  });
}

/** Runs a trial container for `reelhost doctor`, with the variables and arguments that the executor would get. */
export async function checkHost(variables: NodeJS.ProcessEnv, args: readonly string[] = []): Promise<CheckResult[]> {
  const options = readOptions(OPTIONS, args, variables);
  if (typeof options === 'string') return [];
  return (await import('./host-checks.js')).hostChecks(options, variables);
}
