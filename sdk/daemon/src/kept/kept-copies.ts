/**
 * Puts a user's file into the kept folder before a job replaces it. The copy of `a/b.txt` is `lasting/a/b.txt.~TIME~`,
 * which stays for good, or has that path below `edited` or `spare`, which edited-copies.ts and spare-copies.ts limit.
 *
 * A copy replaces nothing, gets its name only when it is complete, and is on the disk before the caller may destroy the
 * original. The failure of a spare copy is ignored, and that of any other is thrown.
 */
import { hash, randomUUID } from 'node:crypto';
import * as fs from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { tryBackupName } from '../fs/backups.js';
import { keptFolderIn, makeKeptFolder } from '../fs/kept-folder.js';
import { flushFile, flushFolder } from '../platform/flush.js';
import { processMark } from '../platform/processes.js';
import { type ByteName, pathBelow, shownPath } from './byte-paths.js';
import { FILES_AT_ONCE } from './in-batches.js';
import { endingOf, noteSpare } from './spare-copies.js';

/** The subfolder of the kept folder. */
export type CopyKind = 'lasting' | 'edited' | 'spare';

export interface Original {
  /** The file's path below the parent of the kept folder. */
  readonly name: ByteName;
  readonly kind: CopyKind;
  /** Another path to the file, from a caller that holds its folder open or has followed a link. */
  readonly through?: string | Buffer | undefined;
}

/** A copy's name must fit in 255 bytes with its ending. */
const MAX_STEM_BYTES = 255 - endingOf(0).length;
const DIGEST_LENGTH = 8;
const MAX_NAMES_SHOWN = 5;
const MAX_NAMING_TRIES = 20;
/** The subfolder for incomplete copies. */
const COPYING = 'copying';

/**
 * Keeps files by a hard link or a rename, so the caller must rename the new files over them right afterwards. Only a
 * file on another disk than the kept folder is copied.
 * @returns for each file, the path of its copy below the kept folder, or undefined if a spare copy has failed
 */
export function moveToKept(parent: string, files: readonly Original[]): Promise<(ByteName | undefined)[]> {
  return keepAll(parent, files, async (from, name) => {
    const isSameDisk = (await fs.lstat(from)).dev === (await fs.lstat(keptFolderIn(parent))).dev;
    // Two bind mounts of one disk have the same device, but allow no rename either.
    const moved = isSameDisk ? await name(from).catch(ignoring('EXDEV')) : undefined;
    return moved ?? copyOne(parent, from, name, randomUUID());
  });
}

/**
 * Copies files and links, which stay in their place.
 * @param job names the incomplete copies, so that `removeIncompleteCopies` finds those of a process that was killed
 * @returns as {@link moveToKept}, and also undefined for a file that no longer exists
 */
export function copyToKept(
  parent: string,
  files: readonly Original[],
  job: string,
  signal?: AbortSignal,
): Promise<(ByteName | undefined)[]> {
  return keepAll(parent, files, async (from, name) => {
    signal?.throwIfAborted();
    const exists = (await fs.lstat(from).catch(ignoring('ENOENT'))) !== undefined;
    return exists ? copyOne(parent, from, name, job) : undefined;
  });
}

/** Removes the incomplete copies of a job's dead processes, and any that are a day old. Never throws. */
export async function removeIncompleteCopies(parent: string, job?: string): Promise<void> {
  try {
    await fs.access(`${keptFolderIn(parent)}/${COPYING}`);
    const folder = `${makeKeptFolder(parent)}/${COPYING}`;
    for (const name of await fs.readdir(folder)) {
      const [startedAt, owner, pid] = name.split('.');
      // A second watch may be copying for the same job.
      const isAbandoned = owner === job && processMark(Number(pid)) === null;
      if (isAbandoned || Date.now() - Number(startedAt) > 86_400_000) await fs.unlink(`${folder}/${name}`);
    }
  } catch {
    // There are none, or the next job removes them.
  }
}

/** Removes a copy that is not needed after all, and the folders that this leaves empty. Never throws. */
export async function dropCopy(parent: string, copy: ByteName): Promise<void> {
  const kept = keptFolderIn(parent);
  try {
    // A move by rename has left only the folders.
    await fs.unlink(pathBelow(kept, copy)).catch(ignoring('ENOENT'));
    for (let at = dirname(copy); at.includes('/'); at = dirname(at)) await fs.rmdir(pathBelow(kept, at as ByteName));
  } catch {
    // Somebody else has removed the folder, or it holds other copies.
  }
  await noteSpare(parent, copy, false);
}

export function shownCopy(parent: string, copy: ByteName): string {
  return shownPath(keptFolderIn(parent), copy);
}

/** Returns the notice that tells a watch's user where the replaced results are. */
export function keptResultsText(paths: readonly string[]): string {
  return `what the job has replaced is kept as ${fewNames(paths)}`;
}

export function fewNames(names: readonly string[]): string {
  const more = names.length > MAX_NAMES_SHOWN ? ` and ${names.length - MAX_NAMES_SHOWN} more` : '';
  return names.slice(0, MAX_NAMES_SHOWN).join(', ') + more;
}

/** Gives a file the first free name of a copy of `stem`, by a hard link or a rename. @returns that name */
export async function nameAsCopy(file: string | Buffer, folder: string, stem: ByteName): Promise<ByteName> {
  for (let madeAt = Date.now(); ; madeAt += 1_000) {
    const copy = (copyStemOf(stem) + endingOf(madeAt)) as ByteName;
    if (await tryBackupName(file, pathBelow(folder, copy))) return copy;
  }
}

/** Returns the path of the copies of `stem` without their ending. */
export function copyStemOf(stem: ByteName): string {
  return `${dirname(stem)}/${fitted(basename(stem))}`;
}

type Naming = (file: string | Buffer) => Promise<ByteName>;

async function keepAll(
  parent: string,
  files: readonly Original[],
  keep: (from: string | Buffer, name: Naming) => Promise<ByteName | undefined>,
): Promise<(ByteName | undefined)[]> {
  let kept: string | undefined;
  const folders = new Map<string, boolean>();
  const keepOne = async ({ name, kind, through }: Original): Promise<ByteName | undefined> => {
    kept ??= makeKeptFolder(parent);
    const root = kept;
    const stem = `${kind}/${name}` as ByteName;
    const copy = await keep(through ?? pathBelow(parent, name), (file) => nameInNewFolders(file, root, stem));
    if (copy === undefined) return undefined;
    // The loop ends at '.', the kept folder itself.
    for (let at: string = stem; at !== '.'; at = dirname(at))
      folders.set(dirname(at), kind !== 'spare' || folders.get(dirname(at)) === true);
    await noteSpare(parent, copy, true);
    return copy;
  };
  const copies: (ByteName | undefined)[] = [];
  for (let at = 0; at < files.length; at += FILES_AT_ONCE) {
    const batch = files.slice(at, at + FILES_AT_ONCE);
    const results = await Promise.allSettled(batch.map(keepOne));
    copies.push(...results.map((result) => (result.status === 'fulfilled' ? result.value : undefined)));
    const failed = results.find((result, each) => result.status === 'rejected' && batch[each]?.kind !== 'spare');
    if (failed?.status === 'rejected') throw new KeepError(failed.reason, copies);
  }
  for (const [folder, isRequired] of folders)
    await flushFolder(pathBelow(keptFolderIn(parent), folder as ByteName)).catch((error: unknown) => {
      if (isRequired) throw new KeepError(error, copies);
    });
  return copies;
}

/** Tries again if another job removes a folder of `stem` while that is still empty. */
async function nameInNewFolders(file: string | Buffer, kept: string, stem: ByteName): Promise<ByteName> {
  for (let tries = 1; ; tries += 1) {
    try {
      await makeLevels(kept, dirname(stem));
      return await nameAsCopy(file, kept, stem);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || tries === MAX_NAMING_TRIES) throw error;
    }
  }
}

/** A copy that is not spare has failed. `copies` are those that were made before, in the order of the files. */
export class KeepError extends Error {
  constructor(
    override readonly cause: unknown,
    readonly copies: readonly (ByteName | undefined)[],
  ) {
    super((cause as Error).message);
  }
}

async function copyOne(parent: string, from: string | Buffer, name: Naming, job: string): Promise<ByteName> {
  const folder = `${keptFolderIn(parent)}/${COPYING}`;
  await makeLevels(keptFolderIn(parent), COPYING);
  const copy = `${folder}/${Date.now()}.${job}.${process.pid}.${randomUUID()}`;
  try {
    const stats = await fs.lstat(from);
    if (stats.isSymbolicLink()) await fs.symlink(await fs.readlink(from, 'buffer'), copy);
    else await fs.copyFile(from, copy, fs.constants.COPYFILE_EXCL | fs.constants.COPYFILE_FICLONE);
    // Some file systems refuse to set times.
    await fs.lutimes(copy, stats.atime, stats.mtime).catch(() => undefined);
    if (!stats.isSymbolicLink()) await flushFile(copy);
    return await name(copy);
  } finally {
    await fs.unlink(copy).catch(() => undefined);
  }
}

/** Creates a folder below `kept` and its parents. Node's recursive mkdir would report a disk error as ENOENT. */
async function makeLevels(kept: string, name: string): Promise<void> {
  const parts = name.split('/');
  for (let depth = 1; depth <= parts.length; depth += 1)
    await fs.mkdir(pathBelow(kept, parts.slice(0, depth).join('/') as ByteName), 0o700).catch(ignoring('EEXIST'));
}

/** A shortened name ends with a digest, so that two long names do not share their limit of spare copies. */
function fitted(name: string): string {
  if (name.length <= MAX_STEM_BYTES) return name;
  // The cut may split the last UTF-8 character.
  const start = name.slice(0, MAX_STEM_BYTES - DIGEST_LENGTH).replace(/[\xc0-\xff][\x80-\xbf]*$/, '');
  return start + hash('sha256', name).slice(0, DIGEST_LENGTH);
}

/** Returns a handler that ignores an error with one of these codes, and throws any other. */
export function ignoring(...codes: readonly string[]): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (!codes.includes(error.code ?? '')) throw error;
  };
}
