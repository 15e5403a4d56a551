/**
 * Marks and frees a step's standard output that has a gap. Such output can never be replayed, so only the command that
 * reads the step's first run can use it. `OutputWriter` marks the output with an empty file in the job's folder, and
 * the output is removed once that command is done with it.
 */
import { closeSync, existsSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jobFolder, markGap, pathOf, piecesIn, STREAMS } from './pieces.js';

const MARKER = 'unreplayable';

/** Sets or removes the marker. @returns whether that worked */
export function markUnreplayable(folder: string, isSet: boolean): boolean {
  try {
    if (isSet) writeFileSync(join(folder, MARKER), '', { mode: 0o600 });
    else rmSync(join(folder, MARKER), { force: true });
    return true;
  } catch {
    return false;
  }
}

export function isUnreplayable(outputDir: string, jobId: string): boolean {
  return existsSync(join(jobFolder(outputDir, jobId), MARKER));
}

/** If the output is marked, removes the pieces that hold its standard output. Call it only after the job's end. */
export function freeUnreplayable(outputDir: string, jobId: string): void {
  if (!isUnreplayable(outputDir, jobId)) return;
  const folder = jobFolder(outputDir, jobId);
  let isInGap = false;
  for (const piece of piecesIn(folder)) {
    const isValue = piece.gap === undefined && beginsWithStdout(pathOf(folder, piece));
    if (isValue && !isInGap) markGap(folder, { ...piece, gap: 'limit' });
    if (isValue) rmSync(pathOf(folder, piece), { force: true });
    isInGap = isValue || piece.gap !== undefined;
  }
  markUnreplayable(folder, false);
}

/**
 * Whether a piece's first record is standard output. For a step, that shows whether the piece holds any, because the
 * writer never appends a step's standard output to a piece that began with standard error.
 */
function beginsWithStdout(path: string): boolean {
  const first = Buffer.alloc(1);
  const fd = openSync(path, 'r');
  try {
    readSync(fd, first, 0, 1, 0);
  } finally {
    closeSync(fd);
  }
  return STREAMS[first.readUInt8() - 1] === 'stdout';
}
