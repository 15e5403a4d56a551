/** Finds what a program has added or changed among the copies of its inputs. It follows no link. */
import type { Stats } from 'node:fs';
import { dirname } from 'node:path';
import { MAX_DEPTH } from '@reelhost/daemon/cache/pins';
import { walkOwnTree } from '@reelhost/daemon/fs/tree-walk';

/** The fingerprint of each entry, by its path relative to the folder. */
export type InputFingerprints = ReadonlyMap<string, string>;

export async function fingerprintInputs(folder: string): Promise<InputFingerprints> {
  const fingerprints = new Map<string, string>();
  await walkOwnTree(folder, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, ({ path, stats }) => {
    fingerprints.set(Buffer.from(path, 'latin1').toString(), fingerprintOf(stats));
  });
  return fingerprints;
}

/**
 * Lists the added and the changed paths. For a new folder, `added` lists the folder but not its content. A removed
 * input is in neither list, because no result is lost with it.
 */
export async function changesIn(
  folder: string,
  before: InputFingerprints,
): Promise<{ added: string[]; changed: string[] }> {
  const added: string[] = [];
  const changed: string[] = [];
  for (const [path, fingerprint] of await fingerprintInputs(folder)) {
    if (before.has(path)) {
      if (before.get(path) !== fingerprint) changed.push(path);
    } else if (!path.includes('/') || before.has(dirname(path))) added.push(path);
  }
  return { added: added.sort(), changed: changed.sort() };
}

/**
 * Returns a file's fingerprint. It omits the inode's change time, which also changes when a program only makes a hard
 * link to its input.
 */
function fingerprintOf(stats: Stats): string {
  return stats.isDirectory() ? 'folder' : `${stats.ino} ${stats.size} ${stats.mtimeMs}`;
}
