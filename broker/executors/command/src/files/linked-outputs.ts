/** Keeps hard-linked outputs from sharing the permissions that each takes from the file which it replaces. */
import type { Stats } from 'node:fs';
import { chmod, constants, copyFile, lstat, rename, utimes } from 'node:fs/promises';
import { dirname } from 'node:path';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { temporaryName } from '@reelhost/daemon/fs/whole-file';
import { flushFile } from '@reelhost/daemon/platform/flush';

interface Replacement {
  /** The output in the staging folder. */
  readonly path: string;
  readonly existing: Stats;
}

/** Turns each hard-linked output into a file of its own, unless all its names replace links to one file. */
export async function separateLinks(replacements: readonly Replacement[]): Promise<void> {
  const byInode = new Map<bigint, { nlink: number; names: Replacement[] }>();
  for (const replacement of replacements) {
    const { ino, nlink } = await lstat(replacement.path, { bigint: true });
    if (nlink === 1n) continue;
    if (!byInode.has(ino)) byInode.set(ino, { nlink: Number(nlink), names: [] });
    byInode.get(ino)?.names.push(replacement);
  }
  for (const { nlink, names } of byInode.values()) {
    const oldFiles = new Set(names.map(({ existing }) => `${existing.dev}:${existing.ino}`));
    if (names.length === nlink && oldFiles.size === 1) continue;
    // One name can keep the original, unless a new output has it too.
    for (const { path } of names.slice(names.length === nlink ? 1 : 0)) await replaceWithCopy(path);
  }
}

async function replaceWithCopy(file: string): Promise<void> {
  const { atime, mtime, mode } = await lstat(file);
  const copy = temporaryName(`${dirname(file)}/.reelhost-link`);
  if ((mode & 0o400) === 0) await chmod(file, mode | 0o400).catch(throwIfDiskError);
  await copyFile(file, copy, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
  await utimes(copy, atime, mtime).catch(throwIfDiskError);
  await flushFile(copy);
  await rename(copy, file);
}
