/**
 * Checks that a watch's output folder exists, so that an encode creates folders only below it. If that folder is
 * missing, its share may be unmounted, and a later mount would hide whatever the job wrote in its place.
 */
import { statSync } from 'node:fs';
import type { LocalRunOrder } from '@reelhost/daemon/contracts/local-run';
import { TaskError } from '@reelhost/sdk';

/**
 * Fails if the output folder is unusable. Call it right before creating missing folders.
 * @throws TaskError output_folder
 */
export function requireOutFolder(order: LocalRunOrder): void {
  const error = outFolderError(order);
  if (error !== undefined) throw error;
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
