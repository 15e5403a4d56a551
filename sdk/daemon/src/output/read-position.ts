/**
 * Records in the job's folder how much of a step's output its command has passed on. On a full disk the writer then
 * removes only what was delivered, and otherwise lets the program wait, as a pipe would.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jobFolder } from './pieces.js';

export interface ReadPosition {
  /** The reader's process. */
  readonly pid: number;
  readonly run: number;
  /** Counts the bytes of both streams in that run. */
  readonly offset: number;
}

const FILE = 'read-position';

export function writeReadPosition(outputDir: string, jobId: string, run: number, offset: number): void {
  try {
    writeFileSync(join(jobFolder(outputDir, jobId), FILE), `${process.pid} ${run} ${offset}\n`, { mode: 0o600 });
  } catch {
    // The writer then does not wait for this reader, which notices any gap.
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
