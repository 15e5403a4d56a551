/**
 * Decides whether the listing of a watched folder is still current, without listing the folder again. A new, renamed or
 * removed file changes the times of its folder. A file that is overwritten in place does not, so a listing also
 * expires.
 */
import { type BigIntStats, lstatSync } from 'node:fs';
import { isAsListed, isFat, isRemote, type Scan } from './folder.js';

const MAX_AGE_MS = 60_000;
/** The coarsest resolution of file timestamps. Two changes within this time may leave the same timestamp. */
const TICK_MS = 2_000;
/** The newest files are the likeliest to be overwritten, so this many of them are checked one by one. */
const RECENT_FILES = 100;

/**
 * Call this right after the listing, which began at `listedAt` (Unix milliseconds).
 * @returns a function that tells whether another listing could give a different result
 */
export function outdatedCheck({ files, sources }: Scan, listedAt: number): () => boolean {
  if (!areTimesReliable(sources, listedAt)) return () => true;
  const recent = files.slice(-RECENT_FILES);
  return () =>
    Math.abs(Date.now() - listedAt) >= MAX_AGE_MS ||
    [...sources].some(([path, before]) => hasChanged(path, before)) ||
    !recent.every(isAsListed);
}

/**
 * Whether the folders' timestamps will reveal every new, renamed or removed file. A network share caches timestamps,
 * and FAT does not store all of them. Each subfolder counts, because such a file system may be mounted on it.
 */
function areTimesReliable(sources: Scan['sources'], listedAt: number): boolean {
  const byDevice = new Map<bigint, string>();
  for (const [path, { dev, ctimeMs }] of sources) {
    if (Math.abs(listedAt - Number(ctimeMs)) <= TICK_MS) return false;
    byDevice.set(dev, path);
  }
  try {
    return ![...byDevice.values()].some((path) => isRemote(path) || isFat(path));
  } catch {
    return false;
  }
}

function hasChanged(path: string, before: BigIntStats): boolean {
  try {
    const now = lstatSync(path, { bigint: true });
    return (['dev', 'ino', 'size', 'mtimeNs', 'ctimeNs'] as const).some((field) => now[field] !== before[field]);
  } catch {
    return true;
  }
}
