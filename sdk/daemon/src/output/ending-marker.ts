/**
 * Marks that an executor is ending a job's program, with an empty file in the job's output folder. The executor writes
 * it before its first signal. A step's command and the broker can thus tell the end of a script from a signal that the
 * script has sent to that command, and the command can do so while the broker is down.
 */
import { mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jobFolder } from './pieces.js';

const MARKER = 'ending';

/** Sets the marker unless it is set, or removes that of an earlier attempt. */
export function markEnding(outputDir: string, jobId: string, isSet: boolean): void {
  try {
    const folder = jobFolder(outputDir, jobId);
    if (!isSet) return rmSync(join(folder, MARKER), { force: true });
    if (statSync(folder, { throwIfNoEntry: false }) === undefined) mkdirSync(folder, { mode: 0o700 });
    writeFileSync(join(folder, MARKER), '', { mode: 0o600, flag: 'wx' });
  } catch {
    // The marker exists, or the disk is full. Without it, the command of a step waits for the step's program.
  }
}

export function endingMarkerOf(outputDir: string, jobId: string): string {
  return join(jobFolder(outputDir, jobId), MARKER);
}

/** Returns when the marker was set, in UTC ms, or undefined if there is none or it cannot be read. */
export function endingSince(outputDir: string, jobId: string): number | undefined {
  try {
    return statSync(endingMarkerOf(outputDir, jobId), { throwIfNoEntry: false })?.mtimeMs;
  } catch {
    return undefined;
  }
}
