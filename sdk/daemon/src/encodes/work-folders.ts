/**
 * Records the work folder of each ffmpeg job of `reelhost run` or `reelhost watch`, so that a later job can remove a
 * folder that a crash or a hung disk has left behind. The record of a folder is a file in `work/`, called its note.
 */
import { existsSync, readdirSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { answersSoon } from '../fs/disk-wait.js';
import { removeTree } from '../fs/folder-tree.js';
import { readOwnedFile } from '../fs/owned-file.js';
import { makePrivateFolder } from '../fs/private-folder.js';
import { writeWhole } from '../fs/whole-file.js';
import { bootId, isEarlierBoot } from '../platform/boot.js';
import { flushFolderSync } from '../platform/flush.js';
import { isOtherPidNamespace, pidNamespace } from '../platform/pid-namespace.js';
import { hasProcessEnded, processMark } from '../platform/processes.js';
import { keepRecording, type Recording } from './recordings.js';

const WORK = 'work';
/** The time allowed for writing a note. An older temporary file among the notes was left by a crash. */
const WRITE_WITHIN_MS = 60_000;
/**
 * How long a note is kept if the parent of its work folder is missing, because the disk may be mounted again. If the
 * parent is the mount point itself, it still exists after an unmount, so the note is dropped and the work folder stays
 * on its disk.
 */
const ABSENT_DISK_MS = 7 * 86_400_000;

/** Where a local run works until its outputs are complete: a hidden folder beside them. */
export interface WorkFolder {
  readonly folder: string;
  /** The executor that works there. */
  readonly pid: number;
  readonly mark: string | null;
  readonly boot?: string | null;
  readonly pidNamespace?: string;
  readonly isAbandoned?: boolean;
  /** Set if the outputs must be kept before the folder is removed. */
  readonly recording?: Recording | undefined;
}

/**
 * Records a work folder, so that it is found after a crash. Call this before creating the folder, and call the returned
 * function after removing the folder.
 */
export function noteWorkFolder(stateDir: string, jobId: string, folder: string, recording?: Recording): () => void {
  makePrivateFolder(join(stateDir, WORK));
  const file = join(stateDir, WORK, jobId);
  const work: WorkFolder = {
    folder,
    pid: process.pid,
    mark: processMark(process.pid),
    boot: bootId(),
    pidNamespace: pidNamespace(),
    recording,
  };
  writeWhole(file, JSON.stringify(work));
  return () => (existsSync(dirname(folder)) ? dropNote(file, folder) : abandonWorkFolder(stateDir, jobId));
}

/**
 * Marks the job's work folder as unused, so that {@link sweepWorkFolders} removes it although its executor still runs.
 */
export function abandonWorkFolder(stateDir: string, jobId: string): void {
  const note = join(stateDir, WORK, jobId);
  const work = readWorkFolder(note);
  if (work !== null) writeWhole(note, JSON.stringify({ ...work, isAbandoned: true }));
}

/** Removes the folders that no job uses any more. What cannot be removed now is tried again the next time. */
export async function sweepWorkFolders(stateDir: string): Promise<void> {
  const notes = join(stateDir, WORK);
  for (const name of existsSync(notes) ? readdirSync(notes) : []) {
    const note = join(notes, name);
    const work = readWorkFolder(note);
    if (work !== null && mayBeInUse(work)) continue;
    // Skip a recent temporary file, because another executor may be writing its note at this moment.
    if (name.includes('.') && ageMs(note) < WRITE_WITHIN_MS) continue;
    if (work === null || basename(work.folder) !== workFolderName(name)) {
      rmSync(note, { force: true });
      continue;
    }
    if (!(await answersSoon(dirname(work.folder)))) continue;
    // Read the note again, because the folder's job may have restarted during the wait for the disk.
    if (mayBeInUse(readWorkFolder(note) ?? work)) continue;
    // A recording's note does not expire, because nothing else leads to its files.
    if (!existsSync(dirname(work.folder)) && work.recording) continue;
    if (!existsSync(dirname(work.folder)) && ageMs(note) < ABSENT_DISK_MS) continue;
    if (work.recording && !(await keepRecording(stateDir, name, work.folder, work.recording))) continue;
    // Ignore a failure, because the folder's disk may be read-only.
    if (existsSync(work.folder)) await removeTree(work.folder).catch(() => undefined);
    if (!existsSync(work.folder)) dropNote(note, work.folder);
  }
}

/** Whether an executor may still work in the job's work folder. */
export function isWorkFolderInUse(stateDir: string, jobId: string): boolean {
  const work = readWorkFolder(join(stateDir, WORK, jobId));
  return work !== null && mayBeInUse(work);
}

function ageMs(note: string): number {
  return Date.now() - (statSync(note, { throwIfNoEntry: false })?.mtimeMs ?? 0);
}

function mayBeInUse({ pid, mark, boot, pidNamespace: namespace, isAbandoned }: WorkFolder): boolean {
  if (isAbandoned === true) return false;
  return !isEarlierBoot(boot) && (isOtherPidNamespace(namespace) || !hasProcessEnded(pid, mark));
}

/**
 * Deletes `note`, the file that records a work folder, after flushing the removal of that folder to disk. The two may
 * be on different disks, so without the flush a power cut could bring back the folder but not its note, and nothing
 * would clean the folder up.
 */
function dropNote(note: string, folder: string): void {
  if (existsSync(dirname(folder))) flushFolderSync(dirname(folder));
  rmSync(note, { force: true });
}

/** Reads a note. Returns null if it is empty, as in an earlier release, or if another process has just removed it. */
function readWorkFolder(note: string): WorkFolder | null {
  try {
    return JSON.parse(readOwnedFile(note)) as WorkFolder;
  } catch {
    return null;
  }
}

export function workFolderName(jobId: string): string {
  return `.reelhost-${jobId}`;
}
