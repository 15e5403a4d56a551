/**
 * Defines the messages between `reelhost up` and the one process that serves all of its tasks, over Node's IPC channel.
 */

/** The flag that makes `reelhost executor command` run as the shared process. */
export const SHARED_FLAG = '--shared';

/** The values of a task's `stop_signal`. */
export const TASK_STOP_SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const;

/** Starts a task, with the arguments, environment and folder that it would have as a process of its own. */
export interface TaskStart {
  readonly type: 'start';
  readonly part: string;
  /** The arguments of `reelhost executor command`. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string | undefined;
}

/** `stop` acts as SIGTERM does: a second one ends the grace of running jobs. */
export type TaskOrder = TaskStart | { readonly type: 'stop'; readonly part: string };

/** `closing`: the process has got a stop signal, and starts no more tasks. */
export type TaskNews =
  | { readonly type: 'ended'; readonly part: string; readonly exitCode: number }
  | { readonly type: 'closing' };
