/** Finds what a program has done in the folder that holds the copies of its inputs. It follows no link. */
import type { Stats } from 'node:fs';
import { dirname } from 'node:path';
import { MAX_DEPTH, walkOwnTree } from '@reelhost/daemon/internal';

/** By path from the folder. */
export type InputMarks = ReadonlyMap<string, string>;

export async function markInputs(folder: string): Promise<InputMarks> {
  const marks = new Map<string, string>();
  await walkOwnTree(folder, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, ({ path, stats }) => {
    marks.set(Buffer.from(path, 'latin1').toString(), markOf(stats));
  });
  return marks;
}

/** `added` has only the top of a new folder. A removed input is in neither list, because no result is lost with it. */
export async function changesIn(folder: string, before: InputMarks): Promise<{ added: string[]; changed: string[] }> {
  const added: string[] = [];
  const changed: string[] = [];
  for (const [path, mark] of await markInputs(folder)) {
    if (before.has(path)) {
      if (before.get(path) !== mark) changed.push(path);
    } else if (!path.includes('/') || before.has(dirname(path))) added.push(path);
  }
  return { added: added.sort(), changed: changed.sort() };
}

/** Without the time of the inode, which also changes when a program only links to its input. */
function markOf(stats: Stats): string {
  return stats.isDirectory() ? 'folder' : `${stats.ino} ${stats.size} ${stats.mtimeMs}`;
}
