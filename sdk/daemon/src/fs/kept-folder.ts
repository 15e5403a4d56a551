/**
 * Names and creates `.reelhost-kept-UID`, the private folder in which reelhost keeps a user's files from being lost.
 * Each user has a separate one, because several users may write into one output folder.
 */
import { chmodSync, constants, lstatSync, mkdtempSync, rmdirSync, writeFileSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { Refusal } from '../process/refusal.js';
import { throwIfDiskError } from './disk-errors.js';
import { makePrivateFolder } from './private-folder.js';

/** Returns the path of this user's kept folder in `parent`, whether or not it exists. */
export function keptFolderIn(parent: string): string {
  return join(parent, `.reelhost-kept-${process.getuid?.() ?? 0}`);
}

/**
 * Chooses the parent of the kept folder for the results in `folder`, which is `top` or lies below it.
 * @returns the highest of those folders in which this user has a kept folder or may create one, or else `top`
 */
export async function keptParentOf(top: string, folder: string): Promise<string> {
  let parent = top;
  for (const part of ['', ...relative(top, folder).split('/')]) {
    parent = join(parent, part);
    try {
      await Promise.any([parent, keptFolderIn(parent)].map((path) => access(path, constants.W_OK)));
      return parent;
    } catch {
      // Try the next level. If none is left, the copy reports the cause.
    }
  }
  return top;
}

/**
 * Creates this user's kept folder in `parent`, with mode 0700, and flushes its name. An existing one is made private.
 * Either gets a `.gitignore`, so that `git add -A` in the output folder publishes no copy.
 * @returns its path
 * @throws Refusal `kept_folder_taken` if the name is a link, a file or another user's folder; the error of the file
 *   system, which is ENOENT if `parent` is missing
 */
export function makeKeptFolder(parent: string): string {
  const path = keptFolderIn(parent);
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined) {
    // A missing parent may be on a disk that was removed, so it must not be created.
    lstatSync(parent);
    makePrivateFolder(path);
  }
  const entry = lstatSync(path);
  if (!entry.isDirectory() || !isOwnerOfNewFolders(entry.uid, parent))
    throw new Refusal('kept_folder_taken', `${path} is not a folder of this user; move it away`);
  try {
    if ((entry.mode & 0o077) !== 0) chmodSync(path, 0o700);
  } catch (error) {
    // FAT and some shares store no modes.
    throwIfDiskError(error);
  }
  hideFromGit(join(path, '.gitignore'));
  return path;
}

function hideFromGit(file: string): void {
  try {
    if (!lstatSync(file, { throwIfNoEntry: false })?.size) writeFileSync(file, '*\n', { mode: 0o600, flush: true });
  } catch {
    // A full disk must not prevent a copy by rename. The next use of the folder tries again.
  }
}

/** FAT, SMB and an NFS server that maps users give this user's new folders another owner. */
function isOwnerOfNewFolders(uid: number, parent: string): boolean {
  if (uid === (process.getuid?.() ?? uid)) return true;
  const probe = mkdtempSync(join(parent, '.reelhost-'));
  try {
    return lstatSync(probe).uid === uid;
  } finally {
    rmdirSync(probe);
  }
}
