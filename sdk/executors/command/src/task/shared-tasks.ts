/** Starts and stops tasks as `reelhost up` orders, until a stop signal. A task that cannot be served ends alone. */
import type { Logger } from '@reelhost/daemon';
import { ExitCode } from '@reelhost/daemon/exit-codes';
import type { TaskNews, TaskOrder, TaskStart } from '@reelhost/daemon/internal';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { UsageError } from '@reelhost/session-ops/options';
import { readInvocation } from './options.js';
import { type ServedTask, TaskProcess } from './task-process.js';

export async function serveShared(log: Logger): Promise<void> {
  const tasks = new TaskProcess(log);
  const served = new Map<string, ServedTask>();
  let isClosing = false;

  async function serve({ part, argv, env, cwd }: TaskStart): Promise<number> {
    try {
      const invocation = readInvocation(argv, env, enter(cwd));
      if (typeof invocation === 'string') throw new UsageError(`a task cannot be started with --${invocation}`);
      const task = tasks.serve(invocation, env, log.child({ part }, { level: invocation.options['log-level'] }));
      served.set(part, task);
      await task.finished;
      return ExitCode.done;
    } catch (error) {
      log.fatal({ event: 'executor.failed', part, reason: (error as Error).message });
      return error instanceof UsageError ? ExitCode.usage : ExitCode.unexpected;
    } finally {
      served.delete(part);
    }
  }

  process.on('message', (order: TaskOrder) => {
    const { part } = order;
    if (order.type === 'stop') served.get(part)?.stop();
    else if (!isClosing) void serve(order).then((exitCode) => tell({ type: 'ended', part, exitCode }));
  });
  let endSignals = (): void => {};
  await new Promise<void>((resolve) => {
    endSignals = onStopSignal(() => {
      isClosing = true;
      // `up` stops a task by message. When `up` is gone, standard input ends, and this process signals itself.
      tasks.isShuttingDown ||= process.stdin.readable;
      tell({ type: 'closing' });
      for (const task of served.values()) task.stop();
      resolve();
    });
  });
  await Promise.allSettled([...served.values()].map(({ finished }) => finished));
  await tasks.close();
  endSignals();
}

/**
 * Only for reading the flags: the next task may have another directory.
 * @returns its real path, or `cwd` if it is missing
 */
function enter(cwd: string | undefined): string | undefined {
  try {
    if (cwd !== undefined) process.chdir(cwd);
    return process.cwd();
  } catch {
    // A host that was started on demand may have none.
    return cwd;
  }
}

function tell(news: TaskNews): void {
  // If it fails, `up` is gone, and a stop signal follows.
  if (process.connected) process.send?.(news, () => undefined);
}
