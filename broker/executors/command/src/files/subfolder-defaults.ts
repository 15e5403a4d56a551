/**
 * Gives a new output in an existing subfolder the group and ACL that it would have if it had been created there. In the
 * staging folder it has inherited those of the output folder, and a rename keeps them.
 *
 * The kernel does the inheriting. Order of events: create an empty folder in the subfolder →
 * move that workspace into the staging folder, where it keeps its defaults → create an empty file inside it → give the
 * output that file's permissions, or else copy the output into it → put the result in place of the staged output.
 */
import { randomUUID } from 'node:crypto';
import { constants, createReadStream, type Stats } from 'node:fs';
import { chmod, lchown, lstat, mkdir, open, readdir, realpath, rename, rmdir, stat, utimes } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { defaultAclOf } from '@reelhost/daemon/fs/acl';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { inheritPermissions } from '@reelhost/daemon/fs/inherited-permissions';
import { flushTree } from '@reelhost/daemon/fs/program-output';
import { TaskError } from '@reelhost/sdk';

const SETGID = 0o2000;
const STICKY = 0o1000;
const COPY_BYTES = 1024 ** 2;
const WHOLE_TREE = { entries: Number.POSITIVE_INFINITY, depth: Number.POSITIVE_INFINITY };

/** The staging folder (`from`), the output folder (`to`), and how the outputs have got their modes. */
interface Staging {
  readonly from: string;
  readonly to: string;
  readonly isDownloaded?: boolean;
  readonly umask: number;
}

/** What a folder gives to its new entries. */
interface Defaults {
  readonly gid: number;
  /** Undefined if that is unknown. */
  readonly hasAcl: boolean | undefined;
  /** The mode bits that the default ACL, or else the umask, leaves to a new entry. */
  readonly allowed: number;
}

/** The defaults under which an output should have been made. */
interface Change {
  readonly wanted: Defaults;
  readonly isSameAcl: boolean;
  readonly isDownloaded: boolean;
}

/**
 * Changes only the staging folder. An output stays untouched if its subfolder has the defaults of the output folder.
 * @param names files and new folders whose parents exist, each with a leading slash
 */
export async function applySubfolderDefaults(staging: Staging, names: readonly string[]): Promise<void> {
  const { from, to, umask, isDownloaded = false } = staging;
  const bySubfolder = new Map<string, string[]>();
  for (const name of names) {
    const inner = dirname(name);
    if (inner !== '/' && !bySubfolder.has(inner)) bySubfolder.set(inner, []);
    bySubfolder.get(inner)?.push(name);
  }
  if (bySubfolder.size === 0 || process.platform !== 'linux') return;
  const topAcl = await defaultAclOf(await realpath(to));
  const topGroup = await setgidGroupOf(to);
  let staged: Defaults | undefined;
  for (const [inner, outputs] of bySubfolder) {
    const acl = await defaultAclOf(to + inner);
    const isKnownEqual = topAcl !== undefined && acl === topAcl;
    if (isKnownEqual && (await setgidGroupOf(to + inner)) === topGroup) continue;
    staged ??= await defaultsOf(from, topAcl, umask);
    const workspace = await makeWorkspace(to + inner, from);
    const wanted = await defaultsOf(workspace, acl, umask);
    const isSameAcl = isKnownEqual || (staged.hasAcl === false && wanted.hasAcl === false);
    for (const name of outputs) {
      await createAgain(from + name, `${workspace}/${basename(name)}`, { wanted, isSameAcl, isDownloaded });
      await removeTree(from + name);
    }
    await flushTree(workspace, WHOLE_TREE, () => true);
    for (const name of outputs) await rename(`${workspace}/${basename(name)}`, from + name);
    await rmdir(workspace);
  }
}

async function setgidGroupOf(folder: string): Promise<number | undefined> {
  const { mode, gid } = await stat(folder);
  return (mode & SETGID) === 0 ? undefined : gid;
}

/** @param acl what `defaultAclOf` has found for the folder from which `folder` has inherited its defaults */
async function defaultsOf(folder: string, acl: string | undefined, umask: number): Promise<Defaults> {
  const hasAcl = acl === undefined ? undefined : acl !== '';
  const sample = `${folder}/.reelhost-${randomUUID()}`;
  await mkdir(sample);
  const { gid, mode } = await lstat(sample);
  await rmdir(sample);
  // If it is unknown which of the two limits applies, apply both.
  return { gid, hasAcl, allowed: 0o777 & (hasAcl === false ? 0o777 : mode) & (hasAcl === true ? 0o777 : ~umask) };
}

/** Returns a new private folder inside `staging` that has the defaults of `subfolder`. */
async function makeWorkspace(subfolder: string, staging: string): Promise<string> {
  const name = `/.reelhost-${randomUUID()}.partial`;
  await mkdir(subfolder + name, 0o700);
  await moveFolder(subfolder + name, staging + name).catch(async (error: unknown) => {
    await rmdir(subfolder + name).catch(() => undefined);
    throw error;
  });
  // In a shared subfolder, another user could have replaced it with a link or with a folder of their own.
  const made = await lstat(staging + name);
  if (!made.isDirectory() || made.uid !== (await stat(staging)).uid)
    throw new TaskError(
      'output_blocked',
      `an output cannot move into ${await realpath(subfolder)}: it gives new folders another owner`,
    );
  await setMode(staging + name, 0o700);
  return staging + name;
}

/** Moving a folder needs the right to write it, which a default ACL may withhold even from its owner. */
async function moveFolder(from: string, to: string): Promise<void> {
  const folder = await open(from, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  try {
    const { mode } = await folder.stat();
    if ((mode & 0o200) === 0) await folder.chmod((mode & 0o7777) | 0o200);
  } finally {
    await folder.close();
  }
  await rename(from, to);
}

async function createAgain(from: string, to: string, change: Change): Promise<void> {
  const own = await lstat(from);
  const mode = change.isSameAcl ? own.mode & 0o777 : requestedMode(own, change) & change.wanted.allowed;
  if (own.isDirectory()) {
    await mkdir(to, mode | 0o700 | (own.mode & STICKY));
    if ((change.wanted.allowed & 0o700) !== 0o700) await setMode(to, mode | 0o700);
    for (const name of await readdir(from)) await createAgain(`${from}/${name}`, `${to}/${name}`, change);
    await setMode(to, mode | 0o700);
  } else {
    // Hard links share their permissions, so a change in place would also open the file under its other name.
    const mayChange = own.nlink === 1;
    if (mayChange && change.isSameAcl && (await takesGroup(from, own, change.wanted.gid))) return rename(from, to);
    await setMode(from, own.mode | 0o400);
    const empty = await open(to, 'wx', mode);
    try {
      await setMode(to, mode);
      // A copy needs room and time, and fills the holes of a sparse file.
      if (mayChange && (await inheritPermissions(from, to))) return await rename(from, to);
      // A failed attempt may have made the output unreadable again.
      await setMode(from, own.mode | 0o400);
      await pipeline(createReadStream(from, { highWaterMark: COPY_BYTES }), empty.createWriteStream());
    } finally {
      await empty.close();
    }
    // Remove each original at once, so that the disk needs room for only one more file.
    await removeTree(from);
  }
  await utimes(to, own.atimeMs / 1000, own.mtimeMs / 1000).catch(throwIfDiskError);
}

/** A download has no mode of its own. Any other mode is never widened, because the program may have asked for it. */
function requestedMode(own: Stats, { isDownloaded }: Change): number {
  if (!isDownloaded) return own.mode & 0o777;
  return own.isDirectory() ? 0o777 : 0o666;
}

/** Only a member of the group can give it to a file. Anybody else needs a copy. */
async function takesGroup(file: string, own: Stats, gid: number): Promise<boolean> {
  if (own.gid !== gid) await lchown(file, -1, gid).catch(throwIfDiskError);
  return (await lstat(file)).gid === gid;
}

/** Changes only a mode that differs, because `chmod` clears the setgid bit for a user outside the folder's group. */
async function setMode(path: string, mode: number): Promise<void> {
  const now = (await lstat(path)).mode;
  if ((now & 0o777) !== (mode & 0o777)) await chmod(path, (now & 0o7000) | (mode & 0o777)).catch(throwIfDiskError);
}
