/**
 * Stores the peak memory of a job's run. It is in a file in the job's output folder, because the task alone decides what
 * the job's result contains. A failure to store or read the file only costs the figure.
 */
import { mkdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '../fs/whole-file.js';
import { jobFolder } from './pieces.js';

/** The name of a peak's file. An executor writes that of the main memory, and the broker that of the GPUs. */
export type PeakFile = 'peak-memory' | 'peak-gpu-memory';

export interface StoredPeak {
  /** When the executor began to sample the run, in Unix ms. It tells this run from an earlier one. */
  readonly since: number;
  readonly bytes: number;
}

export function writePeakMemory(
  outputDir: string,
  jobId: string,
  peak: StoredPeak,
  file: PeakFile = 'peak-memory',
): void {
  try {
    // The broker could not remove a folder that an executor of root has made.
    if (statSync(outputDir).uid !== process.geteuid?.()) return;
    const folder = jobFolder(outputDir, jobId);
    if (statSync(folder, { throwIfNoEntry: false }) === undefined) mkdirSync(folder, { mode: 0o700 });
    writeWhole(join(folder, file), JSON.stringify(peak), { flush: false });
  } catch {
    // The disk is full, or the job's output has been removed.
  }
}

/** Returns the peak in bytes of the run that began at `startedAt`, in Unix ms, or null if that run has no sample. */
export function readPeakMemory(
  outputDir: string,
  jobId: string,
  startedAt: number,
  file: PeakFile = 'peak-memory',
): number | null {
  try {
    const { since, bytes } = JSON.parse(readFileSync(join(jobFolder(outputDir, jobId), file), 'utf8')) as StoredPeak;
    return since >= startedAt ? bytes : null;
  } catch {
    return null;
  }
}
