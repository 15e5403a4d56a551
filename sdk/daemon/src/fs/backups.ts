/**
 * Recognises the names of backups, such as `a.txt.~1~`, and gives a file such a name without replacing another. Backups
 * lie in the kept folder (../kept/), but users also have some beside their results.
 */
import type { PathLike } from 'node:fs';
import * as fs from 'node:fs/promises';
import { throwIfDiskError } from './disk-errors.js';

const SUFFIX = /\.~([1-9]\d{0,14})~$/;
/** After these errors, a rename has changed nothing. */
const REFUSALS: readonly string[] = ['EEXIST', 'EPERM', 'EACCES'];

export function isBackup(name: string): boolean {
  return SUFFIX.test(name);
}

/** A backup's name without its number. Any other name is returned as it is. */
export function nameBeforeBackup(name: string): string {
  return name.replace(SUFFIX, '');
}

/**
 * Hard-links `from` to the backup path `to`, or renames it to `to` if the link fails, as it does for a folder.
 * @returns false if `to` already exists
 */
export async function tryBackupName(from: PathLike, to: PathLike): Promise<boolean> {
  try {
    await fs.link(from, to);
    return true;
  } catch (error) {
    const isMoved = await moveIfFree(from, to);
    // After a disk error, throw instead of reporting `to` as taken: a network share may have created this very link and
    // lost only its reply.
    if (!isMoved) throwIfDiskError(error);
    return isMoved;
  }
}

async function moveIfFree(from: PathLike, to: PathLike): Promise<boolean> {
  const isFolder = (await fs.lstat(from)).isDirectory();
  try {
    // Reserve the backup's name with an empty entry first, because a rename would replace an existing one.
    await (isFolder ? fs.mkdir(to) : fs.writeFile(to, '', { flag: 'wx' }));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
  try {
    await fs.rename(from, to);
  } catch (error) {
    // Remove the empty entry and retry, because rclone refuses a rename over an empty folder, and some servers refuse
    // one over a file. Remove a file only after one of the `REFUSALS`. After any other error, a share may have done the
    // rename and lost only its reply, so `to` may be the only copy even though its cached size is still 0.
    if (isFolder) await fs.rmdir(to);
    else if (REFUSALS.includes((error as NodeJS.ErrnoException).code ?? '')) await fs.unlink(to);
    await fs.rename(from, to).catch(() => Promise.reject(error));
  }
  return true;
}
