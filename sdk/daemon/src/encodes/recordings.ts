/**
 * Keeps the outputs of an unfinished encode whose input came from a pipe, called a recording, because no second run can
 * make them again. They move from the work folder into a new subfolder of the kept folder, and stay there for good.
 *
 * Whoever removes a work folder calls `keepRecording` first: the job itself, or after a crash the next sweep. Each file
 * moves by one rename, so a call that was interrupted, or that runs in two processes at once, loses nothing.
 */
import { existsSync, readFileSync, renameSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { pathExists } from '../fs/disk-errors.js';
import { makeFolder } from '../fs/durable-names.js';
import { walkTree } from '../fs/folder-tree.js';
import { makeKeptFolder } from '../fs/kept-folder.js';
import { writeWhole } from '../fs/whole-file.js';
import { flushFile, flushFolder } from '../platform/flush.js';
import { liesOnMount } from '../platform/mounts.js';
import { type LocalNames, realPath } from './work-names.js';

/** What the note of a work folder stores about a recording. */
export interface Recording {
  /** The name of its subfolder in the kept folder. */
  readonly name: string;
  /** The folder that contains all outputs. They keep their paths relative to it, so that a playlist still plays. */
  readonly base: string;
  readonly names: LocalNames;
}

/** Whether a job reads a pipe. Standard input that is redirected from a file can be read again, so it does not count. */
export function isRecording(
  pipes: { readonly stdin?: string; readonly stdinFile?: string | undefined } | undefined,
): boolean {
  return pipes?.stdin !== undefined && pipes.stdinFile === undefined;
}

/**
 * Moves the non-empty files out of a work folder, and stores where they are. It creates nothing if there is none.
 * @returns false if files remain, as on a full disk, so that the work folder must stay
 */
export async function keepRecording(
  stateDir: string,
  jobId: string,
  folder: string,
  recording: Recording,
): Promise<boolean> {
  try {
    const files = await recordedFiles(folder);
    if (files.length === 0) return true;
    const kept = join(makeKeptFolder(dirname(folder)), recording.name);
    const moved: string[] = [];
    for (const name of files) {
      const path = realPath(recording.names, name);
      const to = join(kept, liesOnMount(path, recording.base) ? relative(recording.base, path) : name);
      makeFolder(dirname(to));
      renameSync(join(folder, name), to);
      await flushFile(to);
      moved.push(to);
    }
    for (const each of new Set(moved.map(dirname))) await flushFolder(each);
    notePath(stateDir, jobId, (moved.length === 1 && moved[0]) || kept);
    return true;
  } catch {
    if (recordingNotice(stateDir, jobId) === undefined && existsSync(folder)) notePath(stateDir, jobId, folder);
    return false;
  }
}

/** Returns the sentence that tells the user where a job's recording is, or undefined if none was kept. */
export function recordingNotice(stateDir: string, jobId: string): string | undefined {
  const file = pathFile(stateDir, jobId);
  return existsSync(file) ? `the unfinished recording is kept at ${readFileSync(file, 'utf8')}` : undefined;
}

/** Lists the non-empty regular files. The job's inputs are links there, or the empty mount points of a sandbox. */
async function recordedFiles(folder: string): Promise<string[]> {
  const files: string[] = [];
  if (!pathExists(folder)) return files;
  await walkTree(folder, { entries: Number.POSITIVE_INFINITY, depth: 64 }, ({ path, stats }) => {
    if (stats.isFile() && stats.size > 0) files.push(Buffer.from(path, 'latin1').toString());
  });
  return files;
}

/** The file that holds the path of a kept recording. It lies beside the order of the job, and is removed with it. */
function pathFile(stateDir: string, jobId: string): string {
  return join(stateDir, 'orders', `${jobId}.kept`);
}

function notePath(stateDir: string, jobId: string, path: string): void {
  try {
    writeWhole(pathFile(stateDir, jobId), path);
  } catch {
    // The state directory is full. The recording is kept all the same.
  }
}
