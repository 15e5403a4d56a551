/** Reads what the owner has ordered for a job. Only the job's id counts: anybody may have sent the rest. */
import {
  hasCommandOrder,
  isCommandTask,
  type OrderedCommand,
  type OrderedEnvironment,
  orderFile,
  readOrderedCommand,
  readOrderedEnvironment,
  stateDirOf,
} from '@reelhost/daemon/internal';
import { type TaskContext, TaskError } from '@reelhost/sdk';

export interface JobOrder extends OrderedEnvironment {
  /** Set for a job of `submit -- COMMAND`. */
  readonly command: OrderedCommand | undefined;
  /** The path of its standard input. */
  readonly stdin: string | undefined;
}

/** Undefined for a job that has none. @throws TaskError `no_order` if the job needs one that is not there */
export function orderOf({ task, jobId, terms }: TaskContext): JobOrder | undefined {
  if (!isCommandTask(task) && !hasCommandOrder(jobId)) return undefined;
  const stateDir = stateDirOf(terms);
  const environment = stateDir ? readOrderedEnvironment(stateDir, jobId) : null;
  const command = stateDir && isCommandTask(task) ? readOrderedCommand(stateDir, jobId) : undefined;
  if (!stateDir || environment === null || command === null) {
    const message = 'the host has no stored command for this job; only its owner can queue one, with: reelhost submit';
    throw new TaskError('no_order', message, { final: true });
  }
  return { ...environment, command, stdin: environment.hasStdin ? orderFile(stateDir, jobId, 'stdin') : undefined };
}

/** `base` with the values that the job has brought along, but without its templates. */
export function orderedVariables(base: Readonly<Record<string, string>>, order: JobOrder): Record<string, string> {
  const all = Object.entries({ ...(order.command === undefined && base), ...order.inherited, ...order.named });
  return Object.fromEntries(all.filter((entry): entry is [string, string] => entry[1] !== null));
}
