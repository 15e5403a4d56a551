/**
 * Names and lists the files of a job's output: `output/<job id>/<run>.<attempt>.<tag>.<offset>` in the state directory.
 *
 * A run is one execution that printed something. Its output is a series of pieces, so that the middle can be removed
 * while others read. `offset` counts the run's bytes before the piece, which lets a reader measure a gap. A piece is a
 * series of records: one byte for the stream, three for the length, then the bytes. A piece with a successor is
 * complete. An empty file with a reason after its offset marks bytes that are missing before that offset.
 */
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isJobId } from '@reelhost/protocol';

/** The output streams. A record stores its stream as the file descriptor number, which is the index here plus one. */
export const STREAMS = ['stdout', 'stderr'] as const;
export type OutputStream = (typeof STREAMS)[number];
export const HEADER_BYTES = 4;

/**
 * Why bytes are missing. `limit`: a size limit evicted them. `full`: the disk was full. `dropped`: the executor could
 * not deliver them. `failed`: a file error.
 */
export type GapReason = 'limit' | 'full' | 'dropped' | 'failed';

export interface Piece {
  /**
   * The run's number, from 1. It can differ from `attempt`, because an interrupted run is repeated under the same
   * attempt number.
   */
  readonly run: number;
  readonly attempt: number;
  /** A short form of the execution id. */
  readonly tag: string;
  readonly offset: number;
  readonly gap?: GapReason | undefined;
}

const NAME = /^(\d{1,9})\.(\d{1,9})\.([0-9a-f]*)\.(\d{1,15})(?:\.(limit|full|dropped|failed))?$/;

/** When the size limit for all jobs' output removes a job's folder, an empty file with this suffix takes its place. */
export const REMOVED = '.removed';

export function outputDirOf(stateDir: string): string {
  return join(stateDir, 'output');
}

/** @throws TypeError unless the id is 32 hex digits, so that no other text becomes a path */
export function jobFolder(outputDir: string, jobId: string): string {
  if (!isJobId(jobId)) throw new TypeError('only a job id can name a folder of output');
  return join(outputDir, jobId);
}

/** When the job's output was removed to free space, in Unix ms. */
export function outputRemovedAt(outputDir: string, jobId: string): number | undefined {
  return statSync(jobFolder(outputDir, jobId) + REMOVED, { throwIfNoEntry: false })?.mtimeMs;
}

export function pathOf(folder: string, piece: Piece): string {
  return join(folder, nameOf(piece));
}

export function nameOf({ run, attempt, tag, offset, gap }: Piece): string {
  return `${run}.${attempt}.${tag}.${offset}${gap === undefined ? '' : `.${gap}`}`;
}

/** Returns undefined if the file name is not that of a piece. */
export function pieceNamed(name: string): Piece | undefined {
  const [, run, attempt, tag, offset, gap] = NAME.exec(name) ?? [];
  if (tag === undefined) return undefined;
  return { run: Number(run), attempt: Number(attempt), tag, offset: Number(offset), gap: gap as Piece['gap'] };
}

/** Lists a folder's pieces in reading order. A missing folder has none. */
export function piecesIn(folder: string): Piece[] {
  let names: string[] = [];
  try {
    names = readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
  return names.flatMap((name) => pieceNamed(name) ?? []).sort(comparePieces);
}

export function comparePieces(a: Piece, b: Piece): number {
  return a.run - b.run || a.offset - b.offset || Number(a.gap === undefined) - Number(b.gap === undefined);
}

/**
 * Deletes one file (a piece) of a job's output. If the piece belongs to a run before `lastRun`, a gap marker is left in
 * its place. Readers otherwise detect missing output from the offset of the run's next piece, and an earlier run may
 * have no next piece.
 */
export function removePiece(folder: string, piece: Piece, lastRun: number): void {
  if (piece.run !== lastRun) markGap(folder, { ...piece, gap: 'limit' });
  rmSync(pathOf(folder, piece), { force: true });
}

/**
 * Writes a gap marker. This usually works even on a full disk, because the file is empty and needs no data block.
 * @returns whether it worked
 */
export function markGap(folder: string, marker: Piece): boolean {
  try {
    writeFileSync(pathOf(folder, marker), '', { mode: 0o600 });
    return true;
  } catch {
    return false;
  }
}
