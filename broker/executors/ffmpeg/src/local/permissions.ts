/** Gives a new output the owner, group and mode that it would have if the user's ffmpeg had created it. */

import { constants, type Stats, statSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { makeFolder } from '@reelhost/daemon/fs/durable-names';

/** The umask and group of the user's process, which decide the permissions of its new files. */
export interface Creator {
  readonly umask: number;
  readonly gid?: number | undefined;
}

const SETGID = 0o2000;

/**
 * Runs synchronous file system calls under the user's umask. The mode of a new file is left to the kernel, because a
 * folder's default ACL may override the umask.
 */
export function withUmask<T>(umask: number, create: () => T): T {
  const own = process.umask(umask);
  try {
    return create();
  } finally {
    process.umask(own);
  }
}

/** Creates an empty file, and its missing folders, as the user would. @returns the topmost new folder */
export function createAs(path: string, { umask }: Creator): string | undefined {
  return withUmask(umask, () => {
    const created = makeFolder(dirname(path));
    writeFileSync(path, '', { flag: 'wx' });
    return created;
  });
}

/**
 * Returns the permissions that a file from {@link createAs} would have if the user had created it. The group can differ
 * from the file's own, because after `newgrp` the user's group is not the executor's.
 */
export function permissionsOfNew(path: string, { gid }: Creator): Permissions {
  const seen = statSync(path);
  const inherits = process.platform !== 'linux' || (statSync(dirname(path)).mode & SETGID) !== 0;
  const isOurs = !inherits && seen.gid === process.getegid?.();
  return { uid: seen.uid, gid: isOurs ? (gid ?? seen.gid) : seen.gid, mode: seen.mode };
}

/** Owner, group and mode. */
export type Permissions = Pick<Stats, 'uid' | 'gid' | 'mode'>;

/**
 * Sets the owner, group and mode as far as this user may. FAT and many network shares refuse all three.
 * @returns whether the file has them afterwards
 */
export async function applyPermissions(path: string, { uid, gid, mode }: Permissions): Promise<boolean> {
  // Follow no link, because in a shared folder another user could have replaced the file with one.
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
  await file
    .chown(uid, gid)
    .catch(() => file.chown(-1, gid))
    .catch(() => undefined);
  await file.chmod(mode & 0o777).catch(() => undefined);
  const now = await file.stat().finally(() => file.close());
  return now.uid === uid && now.gid === gid && (now.mode & 0o777) === (mode & 0o777);
}
