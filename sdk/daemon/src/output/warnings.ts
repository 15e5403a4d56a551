/**
 * Stores a job's warnings, so that a command which waits for the job can print them even after a success. They are in a
 * file in the job's output folder, because the task alone decides what the job's result contains. A failure to store or
 * read the file is ignored, because the job's log and output have the same warnings.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '../fs/whole-file.js';
import { jobFolder } from './pieces.js';

const FILE = 'warnings';

/**
 * The opening words of each kind of warning. The code that groups warnings recognises a kind by these words. The stored
 * list has no field for the kind.
 */
export const WARNING_OPENINGS = {
  changedInputs: 'changed after the job was submitted: ',
  replaced: 'replaced ',
  notSentBack: 'not sent back: ',
  notKept: 'not kept: ',
} as const;

/**
 * Replaces an earlier run's warnings. Call it after writing the warnings to the job's output, which creates the folder.
 */
export function writeJobWarnings(outputDir: string, jobId: string, warnings: readonly string[]): void {
  try {
    const file = join(jobFolder(outputDir, jobId), FILE);
    if (warnings.length === 0) rmSync(file, { force: true });
    else writeWhole(file, JSON.stringify(warnings), { flush: false });
  } catch {
    // The disk is full, or the job's output has been removed.
  }
}

export function readJobWarnings(outputDir: string, jobId: string): string[] {
  try {
    return (JSON.parse(readFileSync(join(jobFolder(outputDir, jobId), FILE), 'utf8')) as unknown[]).map(String);
  } catch {
    return [];
  }
}
