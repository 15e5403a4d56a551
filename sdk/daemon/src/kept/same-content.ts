/** Compares a file or a link with its copy. A file that cannot be read counts as different. */
import type { BigIntStats } from 'node:fs';
import { lstat, readlink } from 'node:fs/promises';
import { haveSameBytes } from '../fs/same-bytes.js';

export function entryAt(path: Buffer): Promise<BigIntStats | undefined> {
  return lstat(path, { bigint: true }).catch(() => undefined);
}

/** @param stats those of `path` */
export async function hasSameContent(path: Buffer, copy: Buffer, stats: BigIntStats): Promise<boolean> {
  try {
    if (!stats.isSymbolicLink()) return await haveSameBytes(path, copy);
    return (await readlink(path, 'latin1')) === (await readlink(copy, 'latin1'));
  } catch {
    return false;
  }
}

export async function isCopyOf(path: Buffer, copy: Buffer): Promise<boolean> {
  const [now, old] = await Promise.all([entryAt(path), entryAt(copy)]);
  // A hard link to the file would be overwritten with it.
  return now !== undefined && now.size === old?.size && old.nlink === 1n && hasSameContent(path, copy, now);
}
