/** Copies a file's POSIX ACL and its other extended attributes, and finds out whether a folder has a default ACL. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { constants, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, unlink } from 'node:fs/promises';
import { isOnSmb } from '../platform/smb.js';
import { listAttributes, readAttribute, removeAttribute, writeAttribute } from '../syscalls/extended-attributes.js';
import { type AclEntry, aclOfMode, decodeAcl, encodeAcl, forOtherGroup, withUser } from './acl-entries.js';

const ACCESS_ACL = 'system.posix_acl_access';
const DEFAULT_ACL = 'system.posix_acl_default';
/** The permissions that an SMB server has for a file. The client shows them neither in the mode nor in the list of names. */
const SMB_ACL = 'system.cifs_acl';
/** Privileges and signatures belong to the old content, and the other names are forms of an ACL or a disk's own data. */
const NOT_COPIED = /^(?:security\.(?:capability|ima|evm)$|system\.posix_acl_|trusted\.SGI_|afs\.)/;

/** The file whose ACL is copied. `path` has no link in it. */
export interface AclSource extends Pick<Stats, 'gid' | 'mode'> {
  readonly path: string;
}

/**
 * Gives `target` the ACL of `source`, and removes any other. It may also change the target's mode. A target of the same
 * group also gets the other extended attributes, as far as its disk takes them.
 * @returns whether the source has an ACL. If it has none, the mode alone decides
 * @throws if the ACL cannot be read or copied
 */
export async function copyAcl(source: AclSource, target: FileHandle, isSameGroup: boolean): Promise<boolean> {
  if (process.platform !== 'linux') return false;
  if (isSameGroup) await copyOtherAttributes(source.path, target);
  const entries = await aclOf(source.path);
  // Linux ignores an ACL whose mask is empty.
  if (entries !== undefined && (isSameGroup || (source.mode & 0o070) !== 0)) {
    await writeAttribute(target, ACCESS_ACL, encodeAcl(isSameGroup ? entries : forOtherGroup(entries, source.gid)));
    return true;
  }
  if ((await aclOf(target)) !== undefined) await removeAttribute(target, ACCESS_ACL);
  return false;
}

/**
 * Gives `target` the permissions that an SMB server has for the file `source`. Does nothing on other disks.
 * @returns false if the server refuses that
 */
export async function copySmbAcl(source: string, target: FileHandle): Promise<boolean> {
  if (!(await isOnSmb(source))) return true;
  try {
    const wanted = await readAttribute(source, SMB_ACL);
    if (wanted === undefined || (await readAttribute(target, SMB_ACL))?.equals(wanted)) return true;
    await writeAttribute(target, SMB_ACL, wanted);
    return true;
  } catch {
    return false;
  }
}

/**
 * Gives the user `uid` the owner's rights in `mode`, which is the mode of `target`, as far as the mask allows. The mask
 * stays, because a wider one would also widen other entries. Does nothing on a disk without ACLs.
 */
export async function grantFormerOwner(target: FileHandle, uid: number, mode: number): Promise<void> {
  const [owner, mask, others] = [mode >> 6, (mode >> 3) & 0o7, mode & 0o7];
  // The entry is useless unless the mask allows more than others have, and harmful if it allows less.
  if (process.platform !== 'linux' || mask === others || (others & ~mask) !== 0) return;
  await aclOf(target)
    .then((entries = aclOfMode(mode)) => writeAttribute(target, ACCESS_ACL, encodeAcl(withUser(entries, uid, owner))))
    .catch(() => undefined);
}

/** Whether a file is known to have no extended attribute, and so no ACL. */
export async function lacksAttributes(path: string): Promise<boolean> {
  if (process.platform !== 'linux' || (await isOnSmb(path))) return false;
  try {
    // Some file systems leave the ACL out of the list.
    return (await listAttributes(path)).length === 0 && (await aclOf(path)) === undefined;
  } catch {
    return false;
  }
}

/**
 * Reads a folder's default ACL on Linux.
 * @param folder its last part is no link
 * @returns a string that is equal for equal ACLs and empty for none, or undefined if the ACL cannot be read
 */
export function defaultAclOf(folder: string): Promise<string | undefined> {
  return readAttribute(folder, DEFAULT_ACL).then(
    (value) => value?.toString('hex') ?? '',
    () => undefined,
  );
}

/**
 * Whether new files in a private folder ignore the umask, as they do under a default ACL. NFSv4 shows no such ACL, so
 * only a new file can tell. A shell creates it, because a change of this process's umask would also affect the files
 * that its other threads create.
 * @returns undefined if that fails, or the system is not Linux
 */
export async function ignoresUmask(folder: string): Promise<boolean | undefined> {
  if (process.platform !== 'linux') return undefined;
  const name = `.reelhost-${randomUUID()}`;
  const handle = await open(folder, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    // The shell reaches the folder through its descriptor, so nobody can swap the folder for a link.
    const script = `umask 777; : >/proc/self/fd/3/${name}`;
    await once(spawn('/bin/sh', ['-c', script], { env: {}, stdio: ['ignore', 'ignore', 'ignore', handle.fd] }), 'exit');
  } catch {
    return undefined;
  } finally {
    await handle.close();
  }
  const made = await lstat(`${folder}/${name}`).catch(() => undefined);
  if (made === undefined) return undefined;
  await unlink(`${folder}/${name}`);
  return (made.mode & 0o777) !== 0;
}

/** @returns undefined if the file has no ACL, or only the three entries that its mode shows */
async function aclOf(file: string | FileHandle): Promise<AclEntry[] | undefined> {
  const value = await readAttribute(file, ACCESS_ACL);
  const entries = value === undefined ? [] : decodeAcl(value);
  return entries.length > 3 ? entries : undefined;
}

async function copyOtherAttributes(path: string, target: FileHandle): Promise<void> {
  const names = (await listAttributes(path).catch(() => [])).filter((name) => !NOT_COPIED.test(name));
  // An NFSv4 ACL, which is in `system.`, comes last, because it may take away the right to write the others.
  const isLast = (name: string): number => Number(name.startsWith('system.'));
  for (const name of names.sort((a, b) => isLast(a) - isLast(b))) {
    await readAttribute(path, name)
      .then((value) => value && writeAttribute(target, name, value))
      .catch(() => undefined);
  }
}
