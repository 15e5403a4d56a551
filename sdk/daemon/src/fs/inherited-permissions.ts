/**
 * Gives a new file the permissions of the file that it will replace, as if a program had overwritten that in place.
 * Every output and download goes through it. Whatever cannot be copied, nobody gains access, also not in between.
 */
import { constants } from 'node:fs';
import { type FileHandle, open, realpath, stat } from 'node:fs/promises';
import { type AclSource, copyAcl, copyAclsTogether, grantFormerOwner } from './acl.js';
import { throwIfDiskError } from './disk-errors.js';

/** How many files may each run a tool of their own at once. */
const TOOLS_AT_ONCE = 8;

let hasWarned = false;

export interface InheritOptions {
  /** Changes the mode that the file gets. */
  readonly adapt?: (mode: number) => number;
  /** Set if `withoutAttributes` has found both files, which saves a process. */
  readonly hasNoAttributes?: boolean;
}

/** A new file, and the path of the file that it will replace. */
export interface Heir extends InheritOptions {
  readonly file: string | FileHandle;
  readonly replaced: string;
}

/** A new file that is private so far, and has the old file's group if it can. */
interface Handover extends Heir {
  readonly target: FileHandle;
  readonly source: AclSource & { readonly uid: number };
  readonly isSameGroup: boolean;
}

/**
 * Gives `file` the owner, group, mode and ACL of the file `replaced`, but no set-ID bit. It does nothing unless
 * `replaced` is a regular file or a link to one.
 * @returns false if `file` could not get all of them: only root can give a file away, and some disks refuse all changes
 * @throws a disk error
 */
export async function inheritPermissions(
  file: string | FileHandle,
  replaced: string,
  options: InheritOptions = {},
): Promise<boolean> {
  return (await inheritTogether([{ ...options, file, replaced }])).length === 0;
}

/**
 * Like {@link inheritPermissions}, for a few dozen files. They share one process that copies their ACLs.
 * @returns the `replaced` of each file that could not get all of the permissions
 */
export async function inheritTogether(heirs: readonly Heir[]): Promise<string[]> {
  const opened: FileHandle[] = [];
  const begin = async (heir: Heir): Promise<Handover | undefined> => {
    if (typeof heir.file !== 'string') return beginHandover(heir.file, heir);
    // Follow no link, because in a shared folder another user could have replaced the file with one.
    const handle = await open(heir.file, constants.O_RDONLY | constants.O_NOFOLLOW);
    opened.push(handle);
    return beginHandover(handle, heir);
  };
  try {
    const handovers = (await allEnded(heirs.map(begin))).filter((handover) => handover !== undefined);
    const forCp = handovers.filter(({ isSameGroup, hasNoAttributes }) => isSameGroup && !hasNoAttributes);
    const copied = new Set((await copyAclsTogether(forCp)) ? forCp : []);
    const finish = (handover: Handover): Promise<boolean> => finishHandover(handover, copied.has(handover));
    const results: boolean[] = [];
    for (let at = 0; at < handovers.length; at += TOOLS_AT_ONCE)
      results.push(...(await allEnded(handovers.slice(at, at + TOOLS_AT_ONCE).map(finish))));
    return handovers.filter((_, at) => !results[at]).map(({ replaced }) => replaced);
  } finally {
    await Promise.all(opened.map((handle) => handle.close()));
  }
}

/** Like `Promise.all`, but throws only when no work on a file is left. */
async function allEnded<Result>(work: readonly Promise<Result>[]): Promise<Result[]> {
  await Promise.allSettled(work);
  return Promise.all(work);
}

async function beginHandover(target: FileHandle, heir: Heir): Promise<Handover | undefined> {
  const path = await realpath(heir.replaced).catch(throwIfDiskError);
  const old = path === undefined ? undefined : await stat(path).catch(throwIfDiskError);
  if (path === undefined || old?.isFile() !== true) return undefined;
  const { uid, gid, mode } = old;
  await target.chmod(0o600).catch(throwIfDiskError);
  await target.chown(-1, gid).catch(() => undefined);
  return { ...heir, target, source: { path, uid, gid, mode }, isSameGroup: (await target.stat()).gid === gid };
}

async function finishHandover(handover: Handover, isCopied: boolean): Promise<boolean> {
  const { target: file, source: old, isSameGroup, adapt = (mode) => mode, hasNoAttributes } = handover;
  const wanted = adapt(old.mode & 0o777);
  const acl = isCopied ? 'copied' : hasNoAttributes ? 'none' : await copyAcl(old, file, isSameGroup);
  const mode = acl === 'failed' ? wanted & 0o700 : acl === 'none' && !isSameGroup ? forOtherGroup(wanted) : wanted;
  if (acl === 'failed' && mode !== wanted && !hasWarned) {
    hasWarned = true;
    const problem = `only its owner can use the new ${old.path}, because the ACL of a replaced file could not be read or copied`;
    process.emitWarning(`${problem}; if getfacl or setfacl is missing, install the package acl`);
  }
  // Change only a mode that differs, because a server may rewrite an NFSv4 ACL at any `chmod`.
  if (((await file.stat()).mode & 0o7777) !== mode) await file.chmod(mode).catch(throwIfDiskError);
  // This also removes the file capabilities that cp has copied.
  await file.chown(old.uid, -1).catch(() => undefined);
  const now = await file.stat();
  if (now.uid !== old.uid) await grantFormerOwner(file, old.uid, now.mode & 0o777);
  return now.uid === old.uid && now.gid === old.gid && (now.mode & 0o777) === wanted;
}

/** With another group, a user may count as "group" for one file and as "others" for the other. Both get what both had. */
function forOtherGroup(mode: number): number {
  return (mode & 0o700) | (((mode >> 3) & mode & 0o7) * 0o011);
}
