/**
 * Records in the job's folder how much of a step's output the submitting command has passed on. On a full disk,
 * `OutputWriter` then removes only output that was passed on, and otherwise makes the step's program wait, as a pipe
 * would.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jobFolder } from './pieces.js';

export interface ReadPosition {
  /** The reader's process. */
  readonly pid: number;
  readonly run: number;
  /** How many bytes of that run the reader has passed on, counting both streams. */
  readonly offset: number;
}

const FILE = 'read-position';

export function writeReadPosition(outputDir: string, jobId: string, run: number, offset: number): void {
  try {
    writeFileSync(join(jobFolder(outputDir, jobId), FILE), `${process.pid} ${run} ${offset}\n`, { mode: 0o600 });
  } catch {
    // Ignore the failure. Without a position, `OutputWriter` may remove unread output, and the reader notices the gap.
  }
}

/** Returns undefined if there is no position, or if it is being written. */
export function readPositionIn(folder: string): ReadPosition | undefined {
  try {
    const [, pid, run, offset] = /^(\d+) (\d+) (\d+)\n$/.exec(readFileSync(join(folder, FILE), 'utf8')) ?? [];
    return offset === undefined ? undefined : { pid: Number(pid), run: Number(run), offset: Number(offset) };
  } catch {
    return undefined;
  }
}
