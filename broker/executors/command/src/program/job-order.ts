/**
 * Reads the order that the owner has stored for a job. It finds the order by the job's id and takes nothing from the
 * job's arguments, because anybody may have sent those.
 */
import { commitEdit } from '@reelhost/daemon/commands/command-edit';
import {
  hasCommandOrder,
  isCommandTask,
  type OrderedCommand,
  type OrderedEnvironment,
  orderFile,
  readOrderedCommand,
  readOrderedEnvironment,
  readStagedCommand,
} from '@reelhost/daemon/commands/command-order';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { type TaskContext, TaskError } from '@reelhost/sdk';

export interface JobOrder extends OrderedEnvironment {
  /** Set for a job of `submit -- COMMAND`. */
  readonly command: OrderedCommand | undefined;
  /** The path of the job's standard input. */
  readonly stdin: string | undefined;
}

/**
 * Returns the job's order, or undefined if it needs none. Call it once per attempt, because it commits a staged edit.
 * @throws TaskError `no_order` if a needed order is missing
 */
export function orderOf({ task, jobId, terms, attempt }: TaskContext): JobOrder | undefined {
  if (!isCommandTask(task) && !hasCommandOrder(jobId)) return undefined;
  const stateDir = stateDirOf(terms);
  const environment = stateDir ? readOrderedEnvironment(stateDir, jobId) : null;
  if (stateDir && environment !== null && isCommandTask(task) && readStagedCommand(stateDir, jobId, attempt - 1))
    commitEdit(stateDir, jobId);
  const command = stateDir && isCommandTask(task) ? readOrderedCommand(stateDir, jobId) : undefined;
  if (!stateDir || environment === null || command === null) {
    const message = 'the host has no stored command for this job; only its owner can queue one, with: reelhost submit';
    throw new TaskError('no_order', message, { final: true });
  }
  return { ...environment, command, stdin: environment.hasStdin ? orderFile(stateDir, jobId, 'stdin') : undefined };
}

/**
 * Returns `base` with the order's environment variables added, except those that are templates. For a queued command
 * `base` is ignored, so the command gets only the order's variables.
 */
export function orderedVariables(base: Readonly<Record<string, string>>, order: JobOrder): Record<string, string> {
  const all = Object.entries({ ...(order.command === undefined && base), ...order.inherited, ...order.named });
  return Object.fromEntries(all.filter((entry): entry is [string, string] => entry[1] !== null));
}
