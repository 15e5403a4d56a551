/**
 * Defines and reads the orders of `reelhost submit`: a job's command line, environment and standard input. They are
 * kept outside the journal, as files in the private folder `commands/` that are named after the job's id. So neither a
 * gateway nor another user of the broker's socket can create, read or change them. `submit` writes them before it
 * enqueues the job, the command executor reads them, and the broker removes them.
 */
import { existsSync, lstatSync } from 'node:fs';
import { join } from 'node:path';
import { isForeign } from '@reelhost/protocol';
import { readOwnedFile } from '../fs/owned-file.js';

export { hasCommandOrder } from '@reelhost/protocol/internal';

/**
 * The tasks of `submit -- COMMAND`. `withUses` is for jobs with `--uses` and for steps. `[commands] concurrency` does
 * not apply to it, so only their resources limit how many such jobs run at once.
 */
export const COMMAND_TASKS = { plain: 'reelhost.command.v1', withUses: 'reelhost.command-uses.v1' } as const;

/**
 * The files of an order. `command` stays while the job is listed. `env` and `stdin` are removed once the job cannot run
 * again. `edit` is about to replace `command`, and has its format; see command-edit.ts.
 */
export const ORDER_FILES = ['env', 'stdin', 'edit', 'command'] as const;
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
  /** The absolute paths of the command's `--outputs`, which are flushed. If absent, whole file systems are flushed. */
  readonly outputs?: readonly string[] | undefined;
  /** Standard error goes to the pipe of standard output. */
  readonly mergeOutput?: boolean | undefined;
  /**
   * The job's `--retries`, kept for `reelhost rerun`. It cannot be derived from the broker's limit of attempts, because
   * that limit also counts the attempts before a `reelhost retry`.
   */
  readonly retries?: number | undefined;
  /** What `reelhost rerun` must know once the order's files `env` and `stdin` are removed. Absent before 0.4.0. */
  readonly given?: {
    /** The names of the variables that the job inherited from the submitter's shell. */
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
  /** What the job had done when `reelhost edit` last changed `argv`, so that `jobs ID` can tell it from later work. */
  readonly edited?:
    | {
        /** The number of its latest attempt, or 0 before the first. */
        readonly attempt: number;
        /**
         * The last run in its stored output. `attempt` cannot identify it, because an interrupted attempt is not counted,
         * and a silent one leaves the earlier output in place.
         */
        readonly run: string | undefined;
      }
    | undefined;
}

/** The file `env`. Every order has one, and no job with an order runs without it. */
export interface OrderedEnvironment {
  readonly schema: 'reelhost.environment/1';
  /**
   * Variables from the submitter's shell: all of them for a command, and those in `pass_env` for a task. A value is
   * null if the variable was unset.
   */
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

/**
 * Reads the staged command of a job that has had `attempts` attempts. Returns null if there is none, or if the job has
 * started since `reelhost edit` opened it.
 */
export function readStagedCommand(stateDir: string, jobId: string, attempts: number): OrderedCommand | null {
  if (!existsSync(orderFile(stateDir, jobId, 'edit'))) return null;
  const staged = readOrder<OrderedCommand>(stateDir, jobId, 'edit', 'reelhost.command/1');
  return staged?.edited?.attempt === attempts ? staged : null;
}

/** Reads the command that the job's next attempt would run. It is the one that `reelhost jobs` shows. */
export function readNextCommand(stateDir: string, jobId: string, attempts: number): OrderedCommand | null {
  return readStagedCommand(stateDir, jobId, attempts) ?? readOrderedCommand(stateDir, jobId);
}

/** Reads an order's file `env`. Returns null if there is none, or if this user may not read it. */
export function readOrderedEnvironment(stateDir: string, jobId: string): OrderedEnvironment | null {
  return readOrder<OrderedEnvironment>(stateDir, jobId, 'env', 'reelhost.environment/1');
}

/**
 * Reads one JSON file of an order, and returns null on any failure. The error is discarded, because a parser's message
 * would quote the file, which may hold secrets.
 */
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
