/**
 * Keeps files and folders under the names that `cp --backup=numbered` would give them, such as `a.txt.~1~`.
 * A backup replaces nothing, and is on the disk before the caller may destroy the original.
 */
import * as fs from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { flushFolder } from '../platform/flush.js';
import { throwIfDiskError } from './disk-errors.js';
import { isNumberedPart } from './numbered-parts.js';

interface Listing {
  readonly names: ReadonlySet<string>;
  /** The number of each name's latest backup. */
  readonly highest: ReadonlyMap<string, number>;
}

const SUFFIX = /\.~([1-9]\d{0,14})~$/;
/** The maximum length of a backup's name without its `.~N~` suffix, so that the whole name fits in 255 bytes. */
export const MAX_BACKUP_STEM_BYTES = 246;
const MAX_NAMES_SHOWN = 5;
/** After these errors, a rename has changed nothing. */
const REFUSALS: readonly string[] = ['EEXIST', 'EPERM', 'EACCES'];

export function isBackup(name: string): boolean {
  return SUFFIX.test(name);
}

/** A backup's name without its number. Any other name is returned as it is. */
export function nameBeforeBackup(name: string): string {
  return name.replace(SUFFIX, '');
}

/** Returns a backup's number, or 0 for any other name. */
export function backupNumber(name: string): number {
  return Number(SUFFIX.exec(name)?.[1] ?? 0);
}

/** Shortens a name so that a backup's number fits after it. */
export function backupStem(name: string): string {
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(MAX_BACKUP_STEM_BYTES));
  return name.slice(0, read);
}

/**
 * Makes a numbered backup of each path, as a hard link or by a rename. No data is copied, so the caller must rename the
 * new files over the originals right afterwards.
 * @param stems for each path, the start of its name that the user chose. The job's program has added the rest
 * @param hidesAll gives every backup a hidden name, because a user's glob pattern might otherwise match it
 * @returns the path of each backup @throws the error of the file system
 */
export async function keepBackups(
  paths: readonly string[],
  stems: readonly string[] = [],
  hidesAll = false,
): Promise<string[]> {
  const folders = new Map<string, Listing>();
  const backups: string[] = [];
  for (const [at, path] of paths.entries()) {
    const [folder, name] = [dirname(path), basename(path)];
    const { names, highest } = folders.get(folder) ?? (await listingOf(folder));
    folders.set(folder, { names, highest });
    // Hide the backup of a numbered part, because a command such as `cat a.txt.part-*` would otherwise include it.
    const mustHide = hidesAll || isNumberedPart(name, stems[at] ?? name, names);
    const stem = backupStem(mustHide ? `.${name}` : name);
    let number = (highest.get(stem) ?? 0) + 1;
    const backup = (): string => join(folder, `${stem}.~${number}~`);
    while (!(await tryBackupName(path, backup()))) number += 1;
    backups.push(backup());
  }
  for (const folder of folders.keys()) await flushFolder(folder);
  return backups;
}

/** Returns the notice that tells a watch's user under which names the earlier results are kept. */
export function keptResultsText(backups: readonly string[]): string {
  const more = backups.length > MAX_NAMES_SHOWN ? ` and ${backups.length - MAX_NAMES_SHOWN} more` : '';
  const names = backups.slice(0, MAX_NAMES_SHOWN).join(', ');
  return `unless the watch has --no-backup or backup = false, the result of an earlier file of this name is kept as ${names}${more}`;
}

/**
 * Lists a folder's names and latest backups. A folder that cannot be listed counts as empty, so its backups get the
 * first free number. A disk error is thrown instead.
 */
async function listingOf(folder: string): Promise<Listing> {
  const names = (await fs.readdir(folder).catch(throwIfDiskError)) ?? [];
  const highest = new Map<string, number>();
  for (const name of names.filter(isBackup)) {
    const stem = nameBeforeBackup(name);
    highest.set(stem, Math.max(highest.get(stem) ?? 0, backupNumber(name)));
  }
  return { names: new Set(names), highest };
}

/**
 * Hard-links `from` to the backup path `to`, or renames it to `to` if the link fails, as it does for a folder.
 * @returns false if `to` already exists
 */
export async function tryBackupName(from: string, to: string): Promise<boolean> {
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

async function moveIfFree(from: string, to: string): Promise<boolean> {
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
