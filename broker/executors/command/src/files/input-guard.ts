/** Recognizes a job's input files, so that no output replaces an input or a related file, such as a database's log. */

import type { Stats } from 'node:fs';
import { realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';

/**
 * What identifies a job's inputs: either the path of its single input file (empty if it has none), or the set of files
 * and folders from the task's `inputs` arguments.
 */
export type InputGuard = string | InputSet;

export interface InputSet {
  /** The paths of the input files, and of the links by which the job names them. */
  readonly paths: ReadonlySet<string>;
  /** Whether this file is an input. @throws a disk error that prevents the check */
  has(real: string, stats: Stats): boolean;
  /** Whether this real path is an input folder, or lies inside one. */
  overlaps(out: string): boolean;
}

export async function inputSetOf(guard: InputGuard): Promise<InputSet> {
  if (typeof guard !== 'string') return guard;
  const found = Promise.all([stat(guard), realpath(guard), realpath(dirname(guard))]);
  let failure: unknown;
  const [input, real, folder] = await found.catch((error: unknown) => {
    failure = error;
    return [];
  });
  return {
    paths: new Set(real && folder ? [real, join(folder, basename(guard))] : []),
    has(_real, stats) {
      // If a disk error has prevented identifying the input, throw it only if the output would replace a file.
      // Otherwise the error does not matter, because the program has already read its input.
      if (stats.isFile()) throwIfDiskError(failure);
      return input?.dev === stats.dev && input.ino === stats.ino;
    },
    overlaps: () => false,
  };
}
