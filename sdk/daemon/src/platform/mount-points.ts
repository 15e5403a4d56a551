/**
 * Finds out whether a new folder would lie where /etc/fstab expects a disk that is not mounted. The next mount would
 * hide such a folder. A mount point that holds a file counts as an ordinary folder, because its owner uses it as one.
 */
import { existsSync, opendirSync, realpathSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { liesOnMount, listFstab, listMounts } from './mounts.js';

/**
 * Returns why `folder` must not be created, with advice, or undefined if it exists or may be created.
 * @param folder an absolute path
 */
export function unmountedReason(folder: string): string | undefined {
  // Access the folder before reading the mount table, because the access may trigger an automounter.
  return existsSync(folder) ? undefined : hiddenReason(folder, 'create the folder yourself');
}

/** Like {@link unmountedReason}, but also refuses an empty mount point itself, which a watch would go on filling. */
export function unmountedOutReason(folder: string): string | undefined {
  // Reading the folder comes first, because it may trigger an automounter.
  return isUnused(folder) ? hiddenReason(folder, 'put any file into it') : unmountedReason(folder);
}

function hiddenReason(folder: string, remedy: string): string | undefined {
  const { parent, path } = resolved(folder);
  const mounted = listMounts().map((mount) => mount.path);
  if (mounted.length === 0) return undefined;
  // Resolve only the entries that are not mounted, because a share that is mounted may hang.
  const unmounted = listFstab().flatMap((entry) => (mounted.includes(entry.path) ? [] : resolved(entry.path).path));
  const point = unmounted.find((each) => liesOnMount(path, each) && liesOnMount(each, parent));
  if (point === undefined || mounted.includes(point) || (point === parent && !isUnused(point))) return undefined;
  const advice = `mount it, or ${remedy} if you no longer use that disk`;
  const hidden = point === path && point === parent ? 'the results' : folder;
  return `nothing is mounted on ${point}, which /etc/fstab lists, so a later mount would hide ${hidden}; ${advice}`;
}

/** Returns the real path that a folder has or would have, and its nearest existing parent, which may be itself. */
function resolved(folder: string): { parent: string; path: string } {
  let existing = folder;
  while (!existsSync(existing)) existing = dirname(existing);
  const parent = realpathSync.native(existing);
  return { parent, path: join(parent, relative(existing, folder)) };
}

/** The hidden work folder of a job that writes directly into the mount point does not count. */
function isUnused(folder: string): boolean {
  try {
    const listing = opendirSync(folder);
    try {
      let entry = listing.readSync();
      while (entry?.name.startsWith('.reelhost-')) entry = listing.readSync();
      return entry === null;
    } finally {
      listing.closeSync();
    }
  } catch {
    return false;
  }
}
