/** Puts a program's files on the disk before its job succeeds, so that a dependent job finds them after a power cut. */
import { statSync } from 'node:fs';
import { flushFileSystems, flushOutput, type IsChanged } from '@reelhost/daemon/internal';
import { type TaskContext, TaskError } from '@reelhost/sdk';

/** A run that has ended with exit code 0. */
export interface FinishedRun {
  readonly cwd: string;
  /** Its arguments and the values in them. Any may be a path. */
  readonly words: readonly string[];
  /** Absolute paths. Undefined if the task declares none. */
  readonly outputs: readonly string[] | undefined;
  readonly isChanged: IsChanged;
}

/** A flush of a whole file system also waits for the data of other programs. */
const SHOWN_AFTER_MS = 1_000;

/** @throws TaskError `flush_failed` */
export async function flushRun(run: FinishedRun, job: TaskContext): Promise<void> {
  const shown = setTimeout(() => job.progress({ stage: 'flushing to disk' }), SHOWN_AFTER_MS);
  try {
    await flush(run, job.log.warn);
  } catch (cause) {
    const { message, syscall } = cause as NodeJS.ErrnoException;
    const why =
      syscall === 'spawn sync' ? `${message}; install coreutils, or set the task's "outputs"` : message.trim();
    throw new TaskError('flush_failed', `the program succeeded, but its files may not be on disk: ${why}`, { cause });
  } finally {
    clearTimeout(shown);
  }
}

async function flush({ cwd, words, outputs, isChanged }: FinishedRun, warn: (text: string) => void): Promise<void> {
  if (outputs === undefined) return await flushFileSystems(cwd, words);
  const others: string[] = [];
  for (const path of outputs) {
    try {
      if (statSync(path).isFile()) await flushOutput(path, isChanged);
      else others.push(path);
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      if (syscall === 'fsync' && code !== 'EINVAL') throw error;
      // A typo in the declaration must not cost the real output.
      warn(`the output ${path} cannot be flushed (${code}), so its whole file system is`);
      others.push(path, ...words);
    }
  }
  if (others.length > 0) await flushFileSystems(cwd, others);
}
