/**
 * The one process that serves all tasks. To the supervisor and the broker each task is a part of its own, which starts
 * and stops by a message. The process starts with its first task and ends with its last.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { SHARED_FLAG, type TaskNews, type TaskOrder } from '@reelhost/daemon/internal';
import { COMMAND_FILE } from '../command-file.js';
import { PARENT_PIPE_VARIABLE } from '../config/parent-pipe.js';
import type { PartPlan } from '../config/part.js';
import type { PartExit } from '../core/supervision.js';
import { isForExecutors } from './executor-plan.js';

/** What the arguments of every shared part begin with. */
const COMMAND = [COMMAND_FILE, 'executor', 'command'];

/** Called when one task ends while the process goes on. */
type OnTaskEnd = (name: string, exit: Omit<PartExit, 'at'>) => void;

export class SharedProcess {
  readonly child: ChildProcess;
  /** The names of the parts that end when the process does. */
  readonly members = new Set<string>();
  /** That of the last task, if it has ended before the process. */
  exitCode: number | undefined;
  #isClosing = false;

  constructor(onTaskEnd: OnTaskEnd) {
    // No variable of a task: those travel in its message.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => isForExecutors(name)));
    this.child = spawn(process.execPath, [...COMMAND, SHARED_FLAG], {
      cwd: '/',
      detached: true,
      env: { ...env, [PARENT_PIPE_VARIABLE]: '1' },
      stdio: ['pipe', 'pipe', 'pipe', 'ipc'],
    });
    this.child.on('message', (news: TaskNews) => {
      if (news.type === 'closing') this.#isClosing = true;
      else if (this.members.size === 1) this.#close(news.exitCode);
      else if (this.members.delete(news.part)) onTaskEnd(news.part, { code: news.exitCode, signal: null });
    });
  }

  get takesTasks(): boolean {
    const { pid, exitCode, signalCode } = this.child;
    return !this.#isClosing && pid !== undefined && (exitCode ?? signalCode) === null;
  }

  start({ name, args, env, workingDir }: PartPlan): void {
    this.members.add(name);
    this.#send({ type: 'start', part: name, argv: args.slice(COMMAND.length), env, cwd: workingDir });
  }

  /** Acts as SIGTERM does on a process of its own. */
  stop(name: string): void {
    this.#send({ type: 'stop', part: name });
  }

  /** The last task stays a member, so it counts as stopped only when no process is left. */
  #close(exitCode: number): void {
    this.exitCode = exitCode;
    this.#isClosing = true;
    this.child.stdin?.end();
  }

  #send(order: TaskOrder): void {
    // If it fails, the process is gone, and its exit follows.
    if (this.child.connected) this.child.send(order, () => undefined);
  }
}
