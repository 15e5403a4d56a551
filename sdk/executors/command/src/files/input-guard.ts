/** Recognizes a job's input files, so that no output replaces one or a file that belongs to one. */

import type { Stats } from 'node:fs';
import { realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { throwIfDiskError } from '@reelhost/daemon/internal';

/** The path of the only input, which is empty without one, or the files and folders that `inputs` names. */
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
      // The program has read its input, so an error of the input's disk matters only if an output would replace a file.
      if (stats.isFile()) throwIfDiskError(failure);
      return input?.dev === stats.dev && input.ino === stats.ino;
    },
    overlaps: () => false,
  };
}
