/**
 * Manages the one process that serves all command tasks. To the supervisor and the broker each task is a component of
 * its own, which an IPC message starts and stops. The process starts with its first task and ends with its last.
 *
 * The process runs at the highest CPU priority that any of its tasks has. The programs of the tasks with that priority
 * inherit it, and need no `nice`. A process cannot raise its own priority, so a second process starts if a reload adds
 * a task with a higher priority.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { niced } from '@reelhost/daemon/platform/nice';
import { NICENESS } from '@reelhost/daemon/platform/niceness';
import { ownNode } from '@reelhost/daemon/platform/own-node';
import { SHARED_FLAG, type TaskNews, type TaskOrder } from '@reelhost/daemon/tasks/task-process';
import type { TaskSettings } from '@reelhost/daemon/tasks/task-settings';
import { COMMAND_FILE } from '../../command-file.js';
import { PARENT_PIPE_VARIABLE } from '../../config/parent-pipe.js';
import type { PartPlan } from '../../config/part.js';
import type { PartExit } from '../../core/supervisor/supervision.js';
import { isForExecutors } from '../plan/executor-plan.js';

/** These flags keep the process small, because each job forks it, and a fork takes longer with more memory. */
const NODE_FLAGS = ['--max-semi-space-size=1'];

/** A callback for a `[[task]]` component that has ended while the shared process keeps running other components. */
type OnTaskEnd = (name: string, exit: Omit<PartExit, 'at'>) => void;

export class SharedProcess {
  readonly child: ChildProcess;
  /** The names of the components that end when the process does. */
  readonly members = new Set<string>();
  /** The exit code of the last task, if that task has ended before the process. */
  exitCode: number | undefined;
  /** The process is ending because of a stop signal that did not come from `up`. */
  isSignalled = false;
  readonly #niceness: number;
  #isClosing = false;

  constructor(plans: readonly PartPlan[], onTaskEnd: OnTaskEnd) {
    const [highest] = plans.filter(({ isShared }) => isShared).sort((a, b) => nicenessOf(a) - nicenessOf(b));
    const { cpuPriority = 'normal' } = highest ?? {};
    const args = [...NODE_FLAGS, COMMAND_FILE, 'executor', 'command', SHARED_FLAG];
    const [file, argv] = cpuPriority === 'normal' ? [ownNode(), args] : niced(ownNode(), args, cpuPriority);
    this.#niceness = nicenessOf({ cpuPriority });
    // Pass only the common variables. A task's own variables are sent in its start message.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => isForExecutors(name)));
    this.child = spawn(file, argv, {
      cwd: '/',
      detached: true,
      env: { ...env, [PARENT_PIPE_VARIABLE]: '1' },
      stdio: ['pipe', 'pipe', 'pipe', 'ipc'],
    });
    this.child.on('message', (news: TaskNews) => {
      if (news.type === 'closing') {
        this.isSignalled ||= !this.#isClosing;
        this.#isClosing = true;
      } else if (this.members.size === 1) this.#close(news.exitCode);
      else if (this.members.delete(news.part)) onTaskEnd(news.part, { code: news.exitCode, signal: null });
    });
  }

  takes(plan: PartPlan): boolean {
    const { pid, exitCode, signalCode } = this.child;
    return (
      !this.#isClosing && pid !== undefined && (exitCode ?? signalCode) === null && nicenessOf(plan) >= this.#niceness
    );
  }

  start({ name, settings, env, workingDir }: PartPlan): void {
    this.members.add(name);
    this.#send({ type: 'start', part: name, settings: settings as TaskSettings, env, cwd: workingDir });
  }

  /** Stops one task, as SIGTERM would stop a separate process. */
  stop(name: string): void {
    this.#send({ type: 'stop', part: name });
  }

  /**
   * Ends the process after its last task has ended. That task stays in `members`, so the supervisor counts it as
   * stopped only after the process has exited.
   */
  #close(exitCode: number): void {
    this.exitCode = exitCode;
    this.#isClosing = true;
    this.child.stdin?.end();
  }

  #send(order: TaskOrder): void {
    // Ignore a failed send: the process is then gone, and its exit event follows.
    if (this.child.connected) this.child.send(order, () => undefined);
  }
}

function nicenessOf({ cpuPriority = 'normal' }: Pick<PartPlan, 'cpuPriority'>): number {
  return cpuPriority === 'normal' ? 0 : NICENESS[cpuPriority];
}
