/**
 * Defines and reads what the owner gives a job outside the journal: a command line, an environment and standard input.
 * These are files in the private folder `commands/`, under the job's id, so neither a gateway nor another user of the
 * socket can make, read or change them. `submit` writes them before it enqueues, the command executor reads them, the
 * broker removes them.
 */
import { existsSync, lstatSync } from 'node:fs';
import { join } from 'node:path';
import { isForeign } from '@reelhost/protocol';
import { readOwnedFile } from '../fs/owned-file.js';

export { hasCommandOrder } from '@reelhost/protocol/internal';

/** The tasks of `submit -- COMMAND`. How many `withUses` jobs run at once is limited only by their resources. */
export const COMMAND_TASKS = { plain: 'reelhost.command.v1', withUses: 'reelhost.command-uses.v1' } as const;

/**
 * The files of an order. `command` stays while the job is listed. The others are removed once the job cannot run again.
 */
export const ORDER_FILES = ['env', 'stdin', 'command'] as const;
export type OrderFile = (typeof ORDER_FILES)[number];

/** The file `command`. */
export interface OrderedCommand {
  readonly schema: 'reelhost.command/1';
  /** The program as it was typed, then its arguments. */
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly umask: number;
  /** The submitter's `oom_score_adj`, on Linux. */
  readonly oomScore?: number | undefined;
  /** The absolute paths of the files to flush. If it is absent, whole file systems are flushed. */
  readonly outputs?: readonly string[] | undefined;
  /** Standard error goes to the pipe of standard output. */
  readonly mergeOutput?: boolean | undefined;
  /**
   * The job's `--retries`, kept for `reelhost rerun`. The broker's limit of attempts cannot replace it, because that
   * limit also counts the attempts before a `reelhost retry`.
   */
  readonly retries?: number | undefined;
  /** What `reelhost rerun` must know once the order's files `env` and `stdin` are removed. Absent before 0.4.0. */
  readonly given?: {
    /** The names of the submitter's own variables. */
    readonly inherited: readonly string[];
    /** The names of `--env NAME`. */
    readonly named: readonly string[];
    /**
     * The variables of `--env NAME=VALUE`. Only a value that is a placeholder is kept. Any other is stored as null,
     * because it may be a secret.
     */
    readonly templates: Readonly<Record<string, string | null>>;
    readonly hasStdin: boolean;
  };
}

/** The file `env`. Every order has one, and no job with an order runs without it. */
export interface OrderedEnvironment {
  readonly schema: 'reelhost.environment/1';
  /** From the submitter's shell: all variables for a command, those of `pass_env` for a task. Null: it was unset. */
  readonly inherited: Readonly<Record<string, string | null>>;
  /** From `--env NAME`. */
  readonly named: Readonly<Record<string, string>>;
  /** From `--env NAME=VALUE`. The values may contain `{uses.NAME}`. */
  readonly templates: Readonly<Record<string, string>>;
  readonly hasStdin: boolean;
}

/** Matches the id of a job's order, or of a schedule's. */
const ORDER_ID = /^(?:schedule-)?[0-9a-f]{32}$/;

export function isCommandTask(task: string): boolean {
  return task === COMMAND_TASKS.plain || task === COMMAND_TASKS.withUses;
}

export function ordersFolder(stateDir: string): string {
  return join(stateDir, 'commands');
}

/** Whether the owner has ever written an order. Until then a host does not serve {@link COMMAND_TASKS}. */
export function hasOrdersFolder(stateDir: string): boolean {
  return existsSync(ordersFolder(stateDir));
}

export function orderFile(stateDir: string, jobId: string, kind: OrderFile): string {
  return join(ordersFolder(stateDir), `${jobId}.${kind}`);
}

/** Reads an order's file `command`. Returns null if there is none, or if this user may not read it. */
export function readOrderedCommand(stateDir: string, jobId: string): OrderedCommand | null {
  return readOrder<OrderedCommand>(stateDir, jobId, 'command', 'reelhost.command/1');
}

/** Reads an order's file `env`. Returns null if there is none, or if this user may not read it. */
export function readOrderedEnvironment(stateDir: string, jobId: string): OrderedEnvironment | null {
  return readOrder<OrderedEnvironment>(stateDir, jobId, 'env', 'reelhost.environment/1');
}

/** Returns null at any failure and drops its cause, because a parser's message would quote the order's text. */
function readOrder<Order extends { readonly schema: string }>(
  stateDir: string,
  jobId: string,
  kind: OrderFile,
  schema: Order['schema'],
): Order | null {
  try {
    const folder = lstatSync(ordersFolder(stateDir));
    if (!ORDER_ID.test(jobId) || !folder.isDirectory() || isForeign(folder)) return null;
    const order = JSON.parse(readOwnedFile(orderFile(stateDir, jobId, kind))) as Order;
    return order.schema === schema ? order : null;
  } catch {
    return null;
  }
}
