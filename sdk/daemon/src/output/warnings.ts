/**
 * Stores the warnings that anybody who waits for a job must see although the job is done. The executor leaves them in
 * the job's folder, because the result belongs to the task. Nothing here throws, because the job's log and output have
 * the same text.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '../fs/whole-file.js';
import { jobFolder } from './pieces.js';

const FILE = 'warnings';

/**
 * How the warnings of each kind begin. The stored list holds only texts, because released commands print every entry.
 * So the writers and the reader that groups them share these words.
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
