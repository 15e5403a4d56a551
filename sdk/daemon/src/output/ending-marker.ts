/**
 * Marks that an executor is ending a job's program, with an empty file in the job's output folder. The executor writes
 * it before its first signal. A step's command and the broker can thus tell the end of a script from a signal that the
 * script has sent to that command, and the command can do so while the broker is down.
 *
 * With a second file, the executor offers to extend the script's time to save, so that a step's command can wait for
 * the step's program. The command accepts by giving that file a size. The executor withdraws the offer by removing it.
 */
import { mkdirSync, rmSync, type Stats, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jobFolder } from './pieces.js';

const MARKER = 'ending';
const EXTENSION = 'extension';

/** Sets the marker unless it is set, or removes that of an earlier attempt. */
export function markEnding(outputDir: string, jobId: string, isSet: boolean): void {
  setFile(jobFolder(outputDir, jobId), MARKER, isSet);
}

export function endingMarkerOf(outputDir: string, jobId: string): string {
  return join(jobFolder(outputDir, jobId), MARKER);
}

/** Returns when the marker was set, in UTC ms, or undefined if there is none or it cannot be read. */
export function endingSince(outputDir: string, jobId: string): number | undefined {
  return statsOf(endingMarkerOf(outputDir, jobId))?.mtimeMs;
}

export function offerExtension(outputDir: string, jobId: string, isOffered: boolean): void {
  setFile(jobFolder(outputDir, jobId), EXTENSION, isOffered);
}

/** Accepts the offer, and returns whether it stands. */
export function acceptExtension(outputDir: string, jobId: string): boolean {
  try {
    // Unlike a write, this needs no free space, and cannot bring a withdrawn offer back.
    truncateSync(join(jobFolder(outputDir, jobId), EXTENSION), 1);
    return true;
  } catch {
    return false;
  }
}

export function isExtensionAccepted(outputDir: string, jobId: string): boolean {
  return statsOf(join(jobFolder(outputDir, jobId), EXTENSION))?.size === 1;
}

function setFile(folder: string, name: string, isSet: boolean): void {
  try {
    if (!isSet) return rmSync(join(folder, name), { force: true });
    if (statSync(folder, { throwIfNoEntry: false }) === undefined) mkdirSync(folder, { mode: 0o700 });
    writeFileSync(join(folder, name), '', { mode: 0o600, flag: 'wx' });
  } catch {
    // The file exists, or the disk is full. The command of a step then goes by the broker's replies alone.
  }
}

function statsOf(path: string): Stats | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined;
  }
}
