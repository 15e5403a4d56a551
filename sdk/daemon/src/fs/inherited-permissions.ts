/**
 * Gives a new file the permissions of the file that it will replace, as if a program had overwritten that in place.
 * Every output and download goes through it. Whatever cannot be copied, nobody gains access, also not in between.
 */
import { constants } from 'node:fs';
import { type FileHandle, open, realpath, stat } from 'node:fs/promises';
import { copyAcl, copySmbAcl, grantFormerOwner } from './acl.js';
import { throwIfDiskError } from './disk-errors.js';

let hasWarned = false;

/**
 * Gives `file` the owner, group, mode and ACL of the file `replaced`, but no set-ID bit. It does nothing unless
 * `replaced` is a regular file or a link to one.
 * @param adapt changes the mode that the file gets
 * @returns false if `file` could not get all of them: only root can give a file away, and some disks refuse all changes
 * @throws a disk error
 */
export async function inheritPermissions(
  file: string | FileHandle,
  replaced: string,
  adapt: (mode: number) => number = (mode) => mode,
): Promise<boolean> {
  if (typeof file === 'string') {
    // Follow no link, because in a shared folder another user could have replaced the file with one.
    const handle = await open(file, constants.O_RDONLY | constants.O_NOFOLLOW);
    return inheritPermissions(handle, replaced, adapt).finally(() => handle.close());
  }
  const path = await realpath(replaced).catch(throwIfDiskError);
  const old = path === undefined ? undefined : await stat(path).catch(throwIfDiskError);
  if (path === undefined || old?.isFile() !== true) return true;
  await file.chmod(0o600).catch(throwIfDiskError);
  await file.chown(-1, old.gid).catch(() => undefined);
  const isSameGroup = (await file.stat()).gid === old.gid;
  const wanted = adapt(old.mode & 0o777);
  const mode = await copyAcl({ path, gid: old.gid, mode: old.mode }, file, isSameGroup).then(
    (hasAcl) => (hasAcl || isSameGroup ? wanted : forOtherGroup(wanted)),
    (error: Error) => privateMode(wanted, path, error),
  );
  // Change only a mode that differs, because a server may rewrite an NFSv4 ACL at any `chmod`.
  if (((await file.stat()).mode & 0o7777) !== mode) await file.chmod(mode).catch(throwIfDiskError);
  await file.chown(old.uid, -1).catch(() => undefined);
  const now = await file.stat();
  if (now.uid !== old.uid) await grantFormerOwner(file, old.uid, now.mode & 0o777);
  return (await copySmbAcl(path, file)) && now.uid === old.uid && now.gid === old.gid && (now.mode & 0o777) === wanted;
}

/** Returns the mode of a file whose ACL could not be copied. It warns of the first file to which others lose access. */
function privateMode(wanted: number, path: string, error: Error): number {
  if ((wanted & 0o077) !== 0 && !hasWarned) {
    hasWarned = true;
    process.emitWarning(
      `only its owner can use the new ${path}, because its ACL could not be copied: ${error.message}`,
    );
  }
  return wanted & 0o700;
}

/** With another group, a user may count as "group" for one file and as "others" for the other. Both get what both had. */
function forOtherGroup(mode: number): number {
  return (mode & 0o700) | (((mode >> 3) & mode & 0o7) * 0o011);
}
