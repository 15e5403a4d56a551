/**
 * Implements `reelhost executor command`. It serves one program as a task, or under `reelhost up` all the host's tasks.
 */
import { getPriority, setPriority } from 'node:os';
import type { CheckResult } from '@reelhost/daemon/host/host-check';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { NICENESS } from '@reelhost/daemon/platform/niceness';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { FLEET_FLAGS } from '@reelhost/daemon/tasks/offers';
import { SHARED_FLAG } from '@reelhost/daemon/tasks/task-process';
import type { TaskSettings } from '@reelhost/daemon/tasks/task-settings';
import { runExecutor } from '@reelhost/session-ops/executor-shell';
import type { Invocation } from './task/invocation.js';
import { readInvocation, USAGE } from './task/options.js';
import { serveShared } from './task/shared-tasks.js';
import { TaskProcess } from './task/task-process.js';

/** Runs the executor until a stop signal, and resolves with the exit code. `argv` is like `process.argv.slice(2)`. */
export async function run(argv: readonly string[]): Promise<number> {
  // Ignore SIGUSR1, which some programs send to their parent when they are ready. Node would answer it by opening its
  // debugger to every local user.
  process.on('SIGUSR1', () => undefined);
  // Import the fleet modules only when needed, because each local job forks this process, and a fork is slower the more
  // memory the process has.
  const [role, ...rest] = argv;
  if (role === FLEET_FLAGS.offers) return (await import('./fleet/serve-offers.js')).serveOffers(rest);
  if (role === FLEET_FLAGS.transfers) return (await import('./fleet/serve-offers.js')).serveTransfers(rest);
  if (role === FLEET_FLAGS.send) return (await import('./fleet/serve-sent.js')).serveSent(rest);
  const program = { name: 'command', usage: USAGE };
  if (argv[0] === SHARED_FLAG && process.send !== undefined) {
    return runExecutor({ ...program, read: () => ({}), logLevel: () => 'info', serve: (_, log) => serveShared(log) });
  }
  return runExecutor<Invocation>({
    ...program,
    read: () => readInvocation(argv, process.env),
    logLevel: ({ settings }) => settings.log_level,
    serve: serveAlone,
  });
}

/** Runs the check of `reelhost doctor` for a task with a sandbox. */
export async function checkSandbox(
  settings: TaskSettings,
  env: Readonly<Record<string, string>>,
  cwd: string | undefined,
): Promise<CheckResult | undefined> {
  return (await import('./task/host-checks.js')).checkSandbox(settings, env, cwd);
}

async function serveAlone(invocation: Invocation, log: Logger): Promise<void> {
  const { cpu_priority: priority = 'normal' } = invocation.settings;
  if (priority !== 'normal') setPriority(Math.max(getPriority(), NICENESS[priority]));
  const tasks = new TaskProcess(log);
  const task = tasks.serve(invocation, process.env, log);
  const endSignals = onStopSignal(task.stop);
  try {
    await task.finished;
  } finally {
    await tasks.close();
    endSignals();
  }
}
