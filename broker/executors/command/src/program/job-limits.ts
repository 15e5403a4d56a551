/**
 * Derives the limits of a job's whole process tree from `max_memory_gib` and `max_processes`, and builds their errors.
 */
import { describeExcess } from '@reelhost/daemon/platform/memory-gauge';
import { TaskError } from '@reelhost/sdk';
import { type ProgramLimits, type ResourceBreach, resourceBounds } from '@reelhost/session-ops/process/resource-watch';

const GIB = 1024 ** 3;

/**
 * Returns the limits of a task's jobs, or undefined if there are none. A sandboxed task defaults to half the host's
 * memory, and to the same process limit as ffmpeg.
 */
export function limitsOf(
  memoryGib: number | undefined,
  processes: number | undefined,
  isSandboxed: boolean,
): ProgramLimits | undefined {
  if (memoryGib === undefined && processes === undefined && !isSandboxed) return undefined;
  const none = { memoryBytes: Number.POSITIVE_INFINITY, tasks: Number.POSITIVE_INFINITY };
  const { memoryBytes, tasks } = isSandboxed ? resourceBounds() : none;
  return { memoryBytes: memoryGib === undefined ? memoryBytes : Math.ceil(memoryGib * GIB), tasks: processes ?? tasks };
}

export function limitError(name: string, { bound, used, allowed }: ResourceBreach, limits: ProgramLimits): TaskError {
  if (bound === 'tasks') {
    const problem = `${name} had ${used} processes and threads, but the limit is ${allowed}`;
    return new TaskError('process_limit', `${problem}; use fewer, or raise the task's max_processes`);
  }
  const sizes = describeExcess(used, allowed);
  const message =
    allowed === limits.memoryBytes
      ? `${name} needed ${sizes}; raise the task's max_memory_gib`
      : `${name} was the largest of the tasks that together needed ${sizes}; lower their concurrency or max_memory_gib`;
  return new TaskError('memory_limit', message);
}
