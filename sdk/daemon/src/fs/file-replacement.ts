/**
 * Renames a finished output over a user's file, and never loses both.
 *
 * An SMB server refuses a rename over a file that is open, and Linux 6.1 then deletes that file although the rename fails.
 * So the order on SMB is: rename the old file aside → rename the new one into place → remove the old one.
 */
import { randomBytes } from 'node:crypto';
import { promises as fs } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { isOnSmb } from '../platform/smb.js';
import { throwIfDiskError } from './disk-errors.js';

/** Matches an old file that was renamed aside. After a crash it may be the only copy, so no sweep may remove it. */
const SET_ASIDE = /^\.reelhost-[0-9a-f]{12}\.old$/;
/** The latest replacement in progress on SMB, by its target. */
const inProgress = new Map<string, Promise<void>>();

/**
 * Whether `name` is that of an old file that {@link replaceFile} renamed aside. An SMB server still lists such a file
 * after its removal, until its last reader closes it.
 */
export function isSetAside(name: string): boolean {
  return SET_ASIDE.test(name);
}

/** Like `rename`, and as atomic except on SMB. It flushes nothing. @throws the error of the file system */
export async function replaceFile(from: string, to: string): Promise<void> {
  if (!(await isOnSmb(dirname(to)))) return fs.rename(from, to);
  // Replace one at a time, or two downloads that both found the name free would rename over each other's open files.
  const target = resolve(to);
  const turn = Promise.allSettled([inProgress.get(target)]).then(() => replaceOnSmb(from, to));
  inProgress.set(target, turn);
  try {
    await turn;
  } finally {
    if (inProgress.get(target) === turn) inProgress.delete(target);
  }
}

async function replaceOnSmb(from: string, to: string): Promise<void> {
  const old = await fs.lstat(to).catch(throwIfDiskError);
  if (old?.isFile() !== true) return fs.rename(from, to);
  const aside = `${dirname(to)}/.reelhost-${randomBytes(6).toString('hex')}.old`;
  try {
    // A server that refuses to rename the old file aside may still allow a rename over it.
    await fs.rename(to, aside).catch(throwIfDiskError);
    await fs.rename(from, to);
  } catch (error) {
    // Try to restore the old file in any case, because the server may have renamed it aside and lost only its reply.
    await fs.rename(aside, to).catch(({ code }: NodeJS.ErrnoException) => {
      if (code !== 'ENOENT')
        (error as Error).message += `; if ${basename(to)} is missing, restore it from ${basename(aside)} in its folder`;
    });
    throw error;
  }
  await fs.unlink(aside).catch(() => undefined);
}
