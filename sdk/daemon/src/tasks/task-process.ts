/**
 * Defines the messages between `reelhost up` and the one process that serves all of its tasks, over Node's IPC channel.
 */
import { SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import type { TaskSettings } from './task-settings.js';

/** The flag that makes `reelhost executor command` run as the shared process. */
export const SHARED_FLAG = '--shared';

/** How long jobs may run on after `up` has died, if their `stop_sec` is longer. Their programs then get SIGTERM. */
export const ORPHANED_GRACE_MS = 15_000;
/** How long the shared process may outlive `up`: its jobs run on, save their work, and are reported. */
export const ORPHANED_STOP_MS = ORPHANED_GRACE_MS + SCRIPT_SAVE_MS + 5_000;

/** The message with which `up` tells the shared process to start serving one `[[task]]`. */
export type TaskStart = {
  readonly type: 'start';
  readonly part: string;
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string | undefined;
} & (
  | { readonly settings: TaskSettings }
  // An `up` of 0.16.0 sends the arguments of `reelhost executor command` instead.
  | { readonly argv: readonly string[] }
);

/**
 * A message from `up` to the shared process. `stop` acts on one task as SIGTERM would: a second `stop` forces the
 * stop, so that the programs of that task's running jobs get SIGTERM, and SIGKILL 2 s later.
 */
export type TaskOrder = TaskStart | { readonly type: 'stop'; readonly part: string };

/**
 * A message from the shared process to `up`. `closing` means that the process has received a stop signal, and starts no
 * more tasks.
 */
export type TaskNews =
  | { readonly type: 'ended'; readonly part: string; readonly exitCode: number }
  | { readonly type: 'closing' };
