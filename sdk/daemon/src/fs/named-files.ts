/**
 * Flushes a program's files one by one, for systems that cannot flush a whole file system: the `sync` of macOS does not
 * wait. Unchanged files are skipped, because a flush on macOS also empties the drive's cache. Unchanged subfolders are
 * not entered, because a command's argument may name a whole disk.
 */
import { constants, type Stats } from 'node:fs';
import { lstat, open, readdir, realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ignoreNotFlushable } from '../platform/flush.js';

/** Paths below /dev are skipped, because /dev/fd would show the files of this process. */
const DEVICES = /^\/dev(?:\/|$)/;

/**
 * Flushes the changed files and folders among `paths`, `folder`, the parents of `paths`, and the entries of all those
 * folders. It descends into a subfolder only if that has changed. It follows links in the given paths, but no others,
 * and skips missing or unreadable entries.
 * @throws an error of the disk; the reason of `signal`
 */
export async function flushNamedFiles(
  folder: string,
  paths: readonly string[],
  isChanged: (stats: Stats) => boolean,
  signal?: AbortSignal,
): Promise<void> {
  const named = await realPaths(paths.filter((path) => !DEVICES.test(path)));
  const starts = new Set([...named, ...(await realPaths([folder, ...paths.map(dirname), ...named.map(dirname)]))]);
  // The loop also visits the paths that it adds to `pending`.
  const pending = new Set(starts);
  for (const path of pending) {
    signal?.throwIfAborted();
    const stats = DEVICES.test(path) ? undefined : await lstat(path).catch(() => undefined);
    if (stats === undefined || !(stats.isFile() || stats.isDirectory())) continue;
    const hasChanged = isChanged(stats);
    if (hasChanged) await flushIfReadable(path);
    if (!stats.isDirectory() || !(hasChanged || starts.has(path))) continue;
    for (const name of await readdir(path).catch(() => [])) pending.add(join(path, name));
  }
}

async function realPaths(paths: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const path of new Set(paths)) {
    const real = await realpath(path).catch(() => undefined);
    if (real !== undefined) found.push(real);
  }
  return found;
}

async function flushIfReadable(path: string): Promise<void> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => null);
  await file
    ?.sync()
    .catch(ignoreNotFlushable)
    .finally(() => file.close());
}
