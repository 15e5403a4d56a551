/**
 * Records the folder in which each chunked encode keeps its temporary files. Unlike a work folder (work-folders.ts), it
 * outlives its executor. It is removed when the job succeeds, fails for good or is cancelled, and at the latest once
 * the job's order is gone.
 */

import { randomBytes } from 'node:crypto';
import { existsSync, lstatSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathExists } from '../fs/disk-errors.js';
import { removeTree } from '../fs/folder-tree.js';
import { makePrivateFolder } from '../fs/private-folder.js';
import { flushFolder } from '../platform/flush.js';
import { type Command, commandKey, hasReachableChunks, NOTES, notedJobs, readNote, writeNote } from './chunk-notes.js';
import { readLocalOrder, workFolderName } from './local-run.js';

/**
 * Returns the job's folder of chunks. It reuses the job's own folder, or takes over that of a failed job with the same
 * command, or else creates one in `parent`.
 */
export function openChunkFolder(stateDir: string, jobId: string, parent: string, order: Command): string {
  const command = commandKey(order);
  makePrivateFolder(join(stateDir, NOTES));
  for (const other of notedJobs(stateDir)) {
    const note = readNote(stateDir, other);
    if (note?.isFree !== true || note.command !== command || existsSync(join(stateDir, NOTES, jobId))) continue;
    renameSync(join(stateDir, NOTES, other), join(stateDir, NOTES, jobId));
  }
  const folder =
    chunkFolderOf(stateDir, jobId, pathExists) ??
    join(parent, `${workFolderName(randomBytes(16).toString('hex'))}-chunks`);
  writeNote(stateDir, jobId, { schema: 'reelhost.kept-chunks/1', folder, command, isFree: false });
  makePrivateFolder(folder);
  return folder;
}

/**
 * Returns the job's folder of chunks, or undefined if it has none. A symbolic link at that path is ignored, because the
 * output's folder may be shared, and another user could have put the link there.
 * @param exists tests whether the folder exists. The default treats a disk error as a missing folder
 */
export function chunkFolderOf(
  stateDir: string,
  jobId: string,
  exists: (path: string) => boolean = existsSync,
): string | undefined {
  const folder = readNote(stateDir, jobId)?.folder;
  if (folder === undefined || !exists(folder)) return undefined;
  return lstatSync(folder).isDirectory() ? folder : undefined;
}

/** Marks a failed job's chunks as free, so that `successor`, a new job with the same command, can take them over. */
export function freeChunks(stateDir: string, jobId: string, successor: string): void {
  const note = readNote(stateDir, jobId);
  if (note !== undefined) writeNote(stateDir, jobId, { ...note, isFree: true, successor });
}

/**
 * Removes a job's chunks. If their disk is unavailable, the note of their folder stays, so that {@link sweepChunks} can
 * remove them later.
 * @returns whether a folder was removed
 */
export async function removeChunks(stateDir: string, jobId: string): Promise<boolean> {
  const note = readNote(stateDir, jobId);
  if (note === undefined || !existsSync(dirname(note.folder))) return false;
  const folder = chunkFolderOf(stateDir, jobId);
  if (folder !== undefined) await removeTree(folder).catch(() => undefined);
  if (chunkFolderOf(stateDir, jobId) !== undefined) return false;
  await flushFolder(dirname(note.folder));
  rmSync(join(stateDir, NOTES, jobId), { force: true });
  return folder !== undefined;
}

/** Removes the chunks of jobs whose order is gone, except for a successor. It skips a disk that does not respond. */
export async function sweepChunks(stateDir: string): Promise<void> {
  const isGone = (jobId: string | undefined): boolean =>
    jobId === undefined || readLocalOrder(stateDir, jobId) === null;
  const isUnused = (jobId: string): boolean => isGone(jobId) && isGone(readNote(stateDir, jobId)?.successor);
  // Check again after waiting for the disk, because a successor may have been submitted meanwhile.
  for (const jobId of notedJobs(stateDir))
    if (isUnused(jobId) && (await hasReachableChunks(stateDir, jobId)) && isUnused(jobId))
      await removeChunks(stateDir, jobId);
}

/**
 * Lists the jobs that have begun an encode in chunks or on a fleet. Some may have ended. With `order`, it lists only
 * those with the same command.
 */
export function jobsWithChunks(stateDir: string, order?: Command): string[] {
  const jobs = notedJobs(stateDir);
  return order === undefined ? jobs : jobs.filter((jobId) => readNote(stateDir, jobId)?.command === commandKey(order));
}
