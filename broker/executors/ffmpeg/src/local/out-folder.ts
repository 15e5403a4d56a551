/**
 * Keeps an encode from creating folders in place of an unmounted disk, whose next mount would hide the outputs. A
 * watch's output folder must exist, and no job creates a folder in an empty mount point of /etc/fstab.
 */
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { LocalRunOrder } from '@reelhost/daemon/encodes/local-run';
import { unmountedReason } from '@reelhost/daemon/platform/mount-points';
import { TaskError } from '@reelhost/sdk';

/**
 * Fails if the output folder is unusable. Call it right before creating missing folders.
 * @param outputs the absolute paths that the job is about to write
 * @throws TaskError output_folder
 */
export function requireOutFolder(order: LocalRunOrder, outputs: readonly string[] = []): void {
  const error = outFolderError(order);
  if (error !== undefined) throw error;
  for (const output of outputs) {
    const reason = unmountedReason(dirname(output));
    if (reason !== undefined) throw new TaskError('output_folder', reason);
  }
}

/**
 * Returns an `output_folder` error in place of `error` if the watch's output folder is missing. An unmount can make any
 * file system call of a running job fail, and the watch would otherwise take that error for a fault of the input video.
 */
export function explainedByOutFolder(error: unknown, order: LocalRunOrder): unknown {
  const own = outFolderError(order);
  return (own?.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT' ? own : error;
}

function outFolderError({ found }: LocalRunOrder): TaskError | undefined {
  if (found?.outFolder === undefined) return undefined;
  try {
    statSync(`${found.outFolder}/`);
    return undefined;
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const problem = code === 'ENOENT' ? 'is missing; mount its disk, or create it' : `cannot be used (${code})`;
    return new TaskError('output_folder', `the output folder ${found.outFolder} ${problem}`, { cause });
  }
}
