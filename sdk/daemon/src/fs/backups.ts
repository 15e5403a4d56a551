/**
 * Keeps files and folders under the names that `cp --backup=numbered` would give them, such as `a.txt.~1~`.
 * A backup replaces nothing, and is on the disk before the caller may destroy the original.
 */
import { randomUUID } from 'node:crypto';
import * as fs from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { flushFile, flushFolder } from '../platform/flush.js';
import { removeTree } from './folder-tree.js';
import { isNumberedPart } from './numbered-parts.js';

/**
 * What will happen to the originals.
 * - `replaced`: the caller renames other files over them at once, so no byte needs to be copied.
 * - `rewritten`: a program may read them or write into them, so they stay, and the backups are copies.
 */
export type BackupCause = 'replaced' | 'rewritten';

interface Listing {
  readonly names: ReadonlySet<string>;
  /** The number of each name's latest backup. */
  readonly highest: ReadonlyMap<string, number>;
}

const SUFFIX = /\.~([1-9]\d{0,14})~$/;
/** Leaves room for the suffix within the 255 bytes of a name. */
const MAX_STEM_BYTES = 246;
const MAX_NAMES_SHOWN = 5;
const SLASH = Buffer.from('/');

export function isBackup(name: string): boolean {
  return SUFFIX.test(name);
}

/** A backup's name without its number. Any other name is returned as it is. */
export function nameBeforeBackup(name: string): string {
  return name.replace(SUFFIX, '');
}

/**
 * @param stems for each path, the start of its name that the user chose. The program has added the rest
 * @param hidesAll whether the caller knows that a pattern may meet the backups, whatever their names are
 * @returns the path of each backup @throws the error of the file system
 */
export async function keepBackups(
  paths: readonly string[],
  cause: BackupCause,
  stems: readonly string[] = [],
  hidesAll = false,
): Promise<string[]> {
  const folders = new Map<string, Listing>();
  const backups: string[] = [];
  for (const [at, path] of paths.entries()) {
    const [folder, name] = [dirname(path), basename(path)];
    const { names, highest } = folders.get(folder) ?? (await listingOf(folder));
    folders.set(folder, { names, highest });
    // A script joins parts with `cat a.txt.part-*`, which must not take in their backups.
    const mustHide = hidesAll || isNumberedPart(name, stems[at] ?? name, names);
    const stem = shortened(mustHide ? `.${name}` : name);
    const copy = cause === 'rewritten' ? join(folder, `.reelhost-${randomUUID()}.partial`) : undefined;
    try {
      if (copy !== undefined) await copyDurably(Buffer.from(path), Buffer.from(copy));
      let number = (highest.get(stem) ?? 0) + 1;
      const backup = (): string => join(folder, `${stem}.~${number}~`);
      while (!(await tryName(copy ?? path, backup()))) number += 1;
      backups.push(backup());
    } catch (error) {
      // The originals are intact, and copies that nobody is told of would keep a full disk full.
      if (cause === 'rewritten') for (const made of backups) await removeTree(made);
      throw error;
    } finally {
      if (copy !== undefined) await removeTree(copy);
    }
  }
  for (const folder of folders.keys()) await flushFolder(folder);
  return backups;
}

/** What a watch says of the backups of an encode or a task. */
export function keptResultsText(backups: readonly string[]): string {
  const more = backups.length > MAX_NAMES_SHOWN ? ` and ${backups.length - MAX_NAMES_SHOWN} more` : '';
  return `the result of an earlier file of this name is kept as ${backups.slice(0, MAX_NAMES_SHOWN).join(', ')}${more}`;
}

function shortened(name: string): string {
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(MAX_STEM_BYTES));
  return name.slice(0, read);
}

/** In a folder that cannot be listed, the first free number has to do. */
async function listingOf(folder: string): Promise<Listing> {
  const names = await fs.readdir(folder).catch(() => []);
  const highest = new Map<string, number>();
  for (const name of names.filter(isBackup)) {
    const stem = nameBeforeBackup(name);
    highest.set(stem, Math.max(highest.get(stem) ?? 0, Number(SUFFIX.exec(name)?.[1])));
  }
  return { names: new Set(names), highest };
}

/** It copies a link as a link, and leaves out sockets and pipes, which hold no data. A name need not be UTF-8. */
async function copyDurably(from: Buffer, to: Buffer): Promise<void> {
  const stats = await fs.lstat(from);
  if (stats.isSymbolicLink()) return fs.symlink(await fs.readlink(from, 'buffer'), to);
  if (stats.isFile()) {
    await fs.copyFile(from, to, fs.constants.COPYFILE_EXCL | fs.constants.COPYFILE_FICLONE);
    await flushFile(to);
  } else if (stats.isDirectory()) {
    await fs.mkdir(to, 0o700);
    for (const name of await fs.readdir(from, 'buffer'))
      await copyDurably(Buffer.concat([from, SLASH, name]), Buffer.concat([to, SLASH, name]));
    await flushFolder(to);
  } else return;
  // Another group must not gain the rights of the original's group.
  const rights = await fs.lchown(to, -1, stats.gid).then(
    () => 0o777,
    () => 0o707,
  );
  // Some file systems let nobody set these.
  await Promise.allSettled([fs.chmod(to, stats.mode & rights), fs.lutimes(to, stats.atime, stats.mtime)]);
}

/** Gives an entry a second name, or moves it there if it can have no hard link. @returns false if the name is taken */
async function tryName(from: string, to: string): Promise<boolean> {
  try {
    await fs.link(from, to).catch(async () => {
      // The name is reserved first, because a rename would replace whatever has it.
      await ((await fs.lstat(from)).isDirectory() ? fs.mkdir(to) : fs.writeFile(to, '', { flag: 'wx' }));
      await fs.rename(from, to);
    });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}
