/**
 * Starts and stops tasks as `reelhost up` requests, until a stop signal. A task that fails does not stop the others.
 */

import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { ORPHANED_GRACE_MS, type TaskNews, type TaskOrder, type TaskStart } from '@reelhost/daemon/tasks/task-process';
import { UsageError } from '@reelhost/session-ops/options';
import { invocationOf } from './invocation.js';
import { settingsOfFlags } from './options.js';
import { type ServedTask, TaskProcess } from './task-process.js';

export async function serveShared(log: Logger): Promise<void> {
  const tasks = new TaskProcess(log);
  const served = new Map<string, ServedTask>();
  let isClosing = false;

  async function serve(start: TaskStart): Promise<number> {
    const { part, env } = start;
    try {
      const settings = 'settings' in start ? start.settings : settingsOfFlags(start.argv, env);
      if (settings === 'help') throw new UsageError('a task cannot be started with --help');
      const invocation = invocationOf(settings, env, enter(start.cwd));
      const task = tasks.serve(invocation, env, log.child({ part }, { level: settings.log_level }));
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
    if (order.type === 'stop') served.get(part)?.orderStop();
    else if (!isClosing) void serve(order).then((exitCode) => notifySupervisor({ type: 'ended', part, exitCode }));
  });
  const endGrace = (): void => {
    for (const task of served.values()) task.endGrace();
  };
  let endSignals = (): void => {};
  await new Promise<void>((resolve) => {
    endSignals = onStopSignal(() => {
      // A further signal after the death of `up`, as from its successor, must leave the programs their time to save.
      if (isClosing && !process.stdin.readable) return endGrace();
      isClosing = true;
      // If standard input is still open, the signal came from outside the host, so treat it as a shutdown. `up` stops
      // tasks by message instead, and this process signals itself only when `up` is gone and standard input has ended.
      tasks.isShuttingDown ||= process.stdin.readable;
      notifySupervisor({ type: 'closing' });
      for (const task of served.values()) task.stop();
      if (!process.stdin.readable) setTimeout(endGrace, ORPHANED_GRACE_MS).unref();
      resolve();
    });
  });
  await Promise.allSettled([...served.values()].map(({ finished }) => finished));
  await tasks.close();
  endSignals();
}

/**
 * Changes into a task's directory. Rely on that only while reading the task's settings, because the next task may change
 * the directory again.
 * @returns the directory's real path, or `cwd` if it is missing
 */
function enter(cwd: string | undefined): string | undefined {
  try {
    if (cwd !== undefined) process.chdir(cwd);
    return process.cwd();
  } catch {
    // Ignore the error, because the working directory of a host that was started on demand may no longer exist.
    return cwd;
  }
}

function notifySupervisor(news: TaskNews): void {
  // If sending fails, `up` is gone, and a stop signal follows.
  if (process.connected) process.send?.(news, () => undefined);
}
