/** Stores the fingerprints of the outputs that the ffmpeg executor has delivered, for a watch to read. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { readOwnedFile } from '../fs/owned-file.js';
import { writeWhole } from '../fs/whole-file.js';
import { fileMark, jobFile } from './local-run.js';

/**
 * Notes the {@link fileMark} of each delivered output, so that a watch which misses the job's end can detect a later
 * edit.
 */
export function noteOutputMarks(stateDir: string, jobId: string, outputs: readonly { readonly path: string }[]): void {
  try {
    const marks = outputs.flatMap(({ path }) => fileMark(path) ?? []);
    writeWhole(jobFile(stateDir, jobId, 'marks'), JSON.stringify(marks));
  } catch {
    // Ignore the failure, because the outputs are already delivered. Without fingerprints, the watch compares the
    // outputs' sizes.
  }
}

/** Reads the outputs' fingerprints. Returns undefined if the executor has noted none, as before 0.12.0. */
export function readOutputMarks(stateDir: string, jobId: string): readonly string[] | undefined {
  try {
    return JSON.parse(readOwnedFile(jobFile(stateDir, jobId, 'marks'))) as string[];
  } catch {
    return undefined;
  }
}

/** Removes the fingerprints, unless a watch has yet to record the job's outcome. */
export function removeOutputMarks(stateDir: string, jobId: string): void {
  if (!existsSync(awaitedMarker(stateDir, jobId))) rmSync(jobFile(stateDir, jobId, 'marks'), { force: true });
}

/** Returns the path of the empty file that exists while a watch has not recorded the job's outcome. */
export function awaitedMarker(stateDir: string, jobId: string): string {
  return join(stateDir, 'awaited', jobId);
}
