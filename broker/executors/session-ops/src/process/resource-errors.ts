/** Builds the errors for a program that was killed over memory or process limits. Each names a cause and a remedy. */
import { describeExcess } from '@reelhost/daemon/platform/memory-gauge';
import { TaskError } from '@reelhost/sdk';
import type { ResourceBreach } from './resource-watch.js';

/**
 * The `reason` in the details of a `memory_limit` error: the program exceeded its own limit, all programs exceeded
 * their shared limit, or something else killed it. A folder watch uses it to decide what to do about the failed job.
 */
type MemoryReason = 'own_bound' | 'shared_bound' | 'killed';

/** Builds the error for the program `name`, which has exceeded a limit of `executor`. */
export function breachError(name: string, breach: ResourceBreach, executor: string | undefined): TaskError {
  const { bound, used, allowed, isShared } = breach;
  const table = executor === undefined ? 'its [[executor]]' : `the [[executor]] with name = "${executor}"`;
  const where = `in the host's configuration, under ${table}`;
  const setting = (flag: string, value: string): string => `args = ["${flag}", "${value}"] ${where}`;
  if (bound === 'tasks') {
    const problem = `${name} had ${used} processes and threads, but the limit is ${allowed}`;
    return new TaskError('process_limit', `${problem}; use fewer threads, or set ${setting('--op-processes', 'N')}`);
  }
  if (isShared === true) {
    const problem = describeSharedBreach(name, breach);
    const fewer = executor === 'ffmpeg' ? `concurrency = N ${where}` : setting('--concurrency', 'N');
    return memoryError('shared_bound', `${problem}; to run fewer at once, set ${fewer}`);
  }
  const remedy = `to raise it, set ${setting('--op-memory-bytes', 'BYTES')}`;
  return memoryError('own_bound', `${name} needed over ${describeExcess(used, allowed)} for one program; ${remedy}`);
}

/** Explains why this program was killed when all programs together exceeded their shared memory limit. */
export function describeSharedBreach(name: string, { used, allowed, sparesLarger }: ResourceBreach): string {
  const excess = `together needed over ${describeExcess(used, allowed)} for all programs`;
  return sparesLarger === true
    ? `${name} made room for a larger program that began earlier, because the programs ${excess}`
    : `${name} was the largest of the programs that ${excess}`;
}

/** Builds the error for a program that died of a SIGKILL which its executor did not send. */
export function killedError(name: string): TaskError {
  const remedy = 'close other programs on the host, or use fewer or smaller inputs at a time';
  return memoryError('killed', `${name} was killed, most likely because memory ran out; ${remedy}`);
}

/** Whether the program was killed while within its own memory limit, so that it may succeed beside fewer programs. */
export function wasKilledForHostMemory(error: unknown): error is TaskError {
  return error instanceof TaskError && error.code === 'memory_limit' && error.details?.['reason'] !== 'own_bound';
}

function memoryError(reason: MemoryReason, message: string): TaskError {
  return new TaskError('memory_limit', message, { details: { reason } });
}
