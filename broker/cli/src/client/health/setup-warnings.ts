/**
 * Shows warnings about a host's set-up to its owner. A command inside a job shows none, because they would become part
 * of the job's output.
 */
import { printNotice } from '../../terminal/terminal.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import type { Trouble } from './trouble.js';

/** Returns the warnings, or none inside a job. */
export function unlessInJob<Warning>(warnings: readonly Warning[]): readonly Warning[] {
  return enclosingJob() === undefined ? warnings : [];
}

/** Prints each warning with its remedy on standard error, except inside a job. */
export function printSetupWarnings(warnings: readonly Pick<Trouble, 'message' | 'fix'>[]): void {
  for (const { message, fix } of unlessInJob(warnings))
    printNotice(`warning: ${message}${fix === null ? '' : `; ${fix}`}`);
}
