/**
 * Checks free space and flushes files. A full disk never causes the fallback to an unchunked encode, because that would
 * discard the finished chunks.
 */
import type { StatsFs } from 'node:fs';
import { open, statfs } from 'node:fs/promises';
import { failureReason } from '@reelhost/media';
import { NotChunkable } from '../not-chunkable.js';

export interface StepEnd {
  readonly exitCode: number;
  readonly stderrTail: string;
}

const MIB = 1024 ** 2;

class NoSpace extends Error {
  readonly code = 'ENOSPC';
}

/** Checks that more than `bytes` are free on the folder's disk. @throws Error with the code ENOSPC */
export async function expectSpace(folder: string, bytes: number): Promise<void> {
  const { bavail, bsize, frsize, blocks }: StatsFs & { frsize?: number } = await statfs(folder);
  const freeBytes = bavail * (frsize || bsize);
  // Skip the check if the disk reports a size of 0, as some network file systems do.
  if (blocks === 0 || freeBytes > bytes) return;
  const [needed, free] = [Math.ceil(bytes / MIB) || 1, Math.floor(freeBytes / MIB)];
  throw new NoSpace(`${folder} needs at least ${needed} MiB of free space and has ${free} MiB`);
}

/**
 * Checks that an ffmpeg step succeeded. It also reads the log, because ffmpeg 5 can exit with 0 on a full disk.
 * @throws NotChunkable, ENOSPC
 */
export function expectSuccess(what: string, { exitCode, stderrTail }: StepEnd): void {
  const errors = stderrTail.split('\n').filter((line) => /\[(?:error|fatal)\]/.test(line));
  const full = /No space left on device|Dis[ck] quota exceeded/.exec(errors.join());
  if (full !== null) throw new NoSpace(`${what} failed: ${full[0]}`);
  if (exitCode !== 0) throw new NotChunkable(`${what} failed: ${failureReason(stderrTail) ?? `exit code ${exitCode}`}`);
}

/** Makes a file's content survive a power cut. @returns its size */
export async function flush(path: string): Promise<number> {
  const file = await open(path, 'r+');
  try {
    await file.sync();
    return (await file.stat()).size;
  } finally {
    await file.close();
  }
}
