/**
 * Gives finished outputs their final names. Each appears whole or not at all, and never replaces a file unless the user
 * has allowed that.
 *
 * First every output is moved beside its target under a hidden name, and flushed. Then the list of these files is
 * stored durably (@reelhost/daemon/encodes/local-run), and only then are they renamed. A job that is killed after the list is
 * stored does not run ffmpeg again: it only renames the remaining files.
 */

import { isUtf8 } from 'node:buffer';
import { lstatSync, readlinkSync, realpathSync, statSync } from 'node:fs';
import { chmod, rename, rm } from 'node:fs/promises';
import { dirname, extname, parse, resolve } from 'node:path';
import type { FinishedFile } from '@reelhost/daemon/encodes/local-run';
import { tryBackupName } from '@reelhost/daemon/fs/backups';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { replaceFile } from '@reelhost/daemon/fs/file-replacement';
import { inheritPermissions } from '@reelhost/daemon/fs/inherited-permissions';
import { flushFile, flushFolder } from '@reelhost/daemon/platform/flush';
import { fitStem } from '@reelhost/media/internal';
import { TaskError } from '@reelhost/sdk';
import { copyContent } from './file-copy.js';
import { applyPermissions, type Creator, createAs, permissionsOfNew } from './permissions.js';
import { needsFreeName, refuseTakenSegment } from './segments.js';

const FLUSHES_AT_ONCE = 16;

/**
 * The settings for delivering one output. `mark` is a text that makes this job's temporary and fallback file names
 * differ from those of other jobs.
 */
export interface DeliveryTerms {
  /** Whether the output may replace an existing file. */
  readonly replaces: boolean;
  readonly creator: Creator;
  readonly mark: string;
  /** The folder whose default ACL the output inherited when it was created. */
  readonly madeIn: string;
  /** Receives notices for the user, for example that a folder was created, or that the file could not get its owner. */
  notice(code: string, message: string): void;
}

/** The file that a write to `path` would reach. @throws when the kernel would not follow a link, as in a loop */
export function behindLinks(path: string): string {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() !== true) return path;
  statSync(path, { throwIfNoEntry: false });
  if (!isUtf8(readlinkSync(path, 'buffer')))
    throw new TaskError('output_folder', `the link ${path} leads to a name that is not UTF-8; rename that`);
  return behindLinks(resolve(realpathSync(dirname(path)), readlinkSync(path)));
}

/**
 * Moves a complete file to a hidden name beside its target, with the permissions of a new file there or of the one it
 * replaces.
 */
export async function bringBeside(from: string, to: string, terms: DeliveryTerms): Promise<FinishedFile> {
  const { dir, name, ext } = parse(to);
  const beside = `${dir}/.reelhost-${terms.mark}${extname(to)}`;
  const suffix = `-${terms.mark}${ext}`;
  const there = lstatSync(to, { throwIfNoEntry: false });
  const replaces = terms.replaces && (there?.isFile() ?? true);
  const old = replaces ? there : undefined;
  await rm(beside, { force: true });
  const created = createAs(beside, terms.creator);
  try {
    if (created !== undefined) terms.notice('folder_created', `created the folder ${dir}`);
    const permissions = old ?? permissionsOfNew(beside, terms.creator);
    // Copy an output that goes to another folder, because a renamed file keeps the ACL of the folder it was made in.
    const isRenamed = dirname(created ?? to) === terms.madeIn && (await takesMode(from, permissions.mode));
    const staged = isRenamed ? from : await copyAnew(from, beside, permissions.mode);
    if (!(await (old === undefined ? applyPermissions(staged, permissions) : inheritPermissions(staged, to)))) {
      const wanted = `owner ${permissions.uid}, group ${permissions.gid} and mode ${(permissions.mode & 0o777).toString(8)}`;
      terms.notice('permissions', `${to} could not get ${wanted}`);
    }
    if (old !== undefined && old.nlink > 1) terms.notice('hard_link', `other hard links to ${to} keep the old content`);
    await rename(staged, beside);
  } catch (error) {
    await rm(beside, { force: true });
    throw error;
  }
  const { dev, ino, size } = statSync(beside, { bigint: true });
  return {
    beside,
    to,
    instead: `${dir}/${fitStem(name, suffix)}${suffix}`,
    replaces,
    id: `${dev}:${ino}`,
    bytes: Number(size),
  };
}

/** Whether the file has `mode` or can be given it. If its disk refuses `chmod`, only a new file can get that mode. */
async function takesMode(path: string, mode: number): Promise<boolean> {
  const own = statSync(path).mode;
  if ((own & 0o777) === (mode & 0o777)) return true;
  return await chmod(path, own).then(
    () => true,
    () => false,
  );
}

async function copyAnew(from: string, to: string, mode: number): Promise<string> {
  // Make the source private, because the copy inherits its mode and must stay private until it gets its final
  // permissions. Ignore a failure, because not every file system has modes.
  await chmod(from, 0o600).catch(() => undefined);
  await rm(to);
  await copyContent(from, to, mode);
  await rm(from);
  return to;
}

/**
 * Flushes the files, so that a power cut leaves no empty file under a final name. The flushes run concurrently, so that
 * the file system can combine them.
 */
export async function flushAll(finished: readonly FinishedFile[]): Promise<void> {
  for (let at = 0; at < finished.length; at += FLUSHES_AT_ONCE)
    await Promise.all(finished.slice(at, at + FLUSHES_AT_ONCE).map(({ beside }) => flushFile(beside)));
}

/** Gives the outputs their final names, and makes those names durable. @throws TaskError output_exists */
export async function giveNames(finished: readonly FinishedFile[]): Promise<{ path: string; bytes: number }[]> {
  const outputs: { path: string; bytes: number }[] = [];
  const segments = await nameNewSegments(finished);
  for (const file of finished) outputs.push({ path: segments.get(file) ?? (await giveName(file)), bytes: file.bytes });
  for (const folder of new Set(outputs.map(({ path }) => dirname(path)))) await flushFolder(folder);
  return outputs;
}

/**
 * Gives final names to the playlist segments that may not replace a file. They are named first, so that if another job
 * has taken one of the names, this job fails before it replaces a file or publishes its playlist.
 */
async function nameNewSegments(finished: readonly FinishedFile[]): Promise<ReadonlyMap<FinishedFile, string>> {
  const paths = new Map<FinishedFile, string>();
  try {
    for (const file of finished.filter(needsFreeName)) paths.set(file, await giveName(file));
    return paths;
  } catch (error) {
    if (error instanceof TaskError) for (const { beside } of finished) await rm(beside, { force: true });
    throw error;
  }
}

/**
 * Gives a file its final name, or its fallback name if the final one is taken and may not be replaced. For a playlist's
 * segment it throws instead of using the fallback, unless the existing file would play the same as the new segment.
 * @returns the final path
 */
async function giveName(file: FinishedFile): Promise<string> {
  const { beside, to, instead, replaces } = file;
  const given = [to, instead].find((path) => isAt(path, file));
  if (given !== undefined) {
    await rm(beside, { force: true });
    return given;
  }
  if (replaces) {
    await replaceFile(beside, to);
    return to;
  }
  const isNamed = await tryBackupName(beside, to).catch(throwIfDiskError);
  if (isNamed === true) {
    await rm(beside, { force: true });
    return to;
  }
  await refuseTakenSegment(file);
  await rename(beside, instead);
  return instead;
}

/** Whether every output of an earlier run still exists. If some are missing, it removes the others. */
export async function areComplete(files: readonly FinishedFile[]): Promise<boolean> {
  const foundPaths = files.map((file) => [file.to, file.instead, file.beside].filter((path) => isAt(path, file)));
  if (files.length > 0 && foundPaths.every((paths) => paths.length > 0)) return true;
  for (const path of foundPaths.flat()) await rm(path, { force: true });
  return false;
}

/** Whether `path` has the file's inode and size. The device is not compared, because a reboot may renumber the disk. */
function isAt(path: string, { id, bytes }: FinishedFile): boolean {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found !== undefined && id.endsWith(`:${found.ino}`) && Number(found.size) === bytes;
}
