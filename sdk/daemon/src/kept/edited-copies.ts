/** Limits the copies in the subfolder `edited`, because a script may edit a result after every job. They have no age. */
import { lstat, readdir, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { keptFolderIn } from '../fs/kept-folder.js';
import { type ByteName, pathBelow } from './byte-paths.js';
import { inBatches } from './in-batches.js';
import { ENDING } from './spare-copies.js';

const [MIN_PER_NAME, MAX_PER_NAME] = [2, 10];
const MAX_BYTES_PER_NAME = 64 * 2 ** 20;

/** Leaves each name of `copies` its ten newest, or as many of those as fit into 64 MiB, but at least two. Never throws. */
export async function limitEdited(parent: string, copies: readonly ByteName[]): Promise<void> {
  const kept = keptFolderIn(parent);
  const fresh = new Set(copies.filter((copy) => copy.startsWith('edited/')));
  // After the clock was set back, a new copy is not the one with the latest time.
  const newestFirst = new Map([...fresh].map((copy) => [copy.replace(ENDING, ''), [copy]]));
  for (const folder of new Set([...fresh].map(dirname))) {
    const names = await readdir(pathBelow(kept, folder as ByteName), 'latin1').catch(() => []);
    for (const name of names.sort().reverse()) {
      const copy = `${folder}/${name}` as ByteName;
      if (ENDING.test(name) && !fresh.has(copy)) newestFirst.get(copy.replace(ENDING, ''))?.push(copy);
    }
  }
  await inBatches([...newestFirst.values()], async (ofName) => {
    let [count, bytes] = [0, 0];
    for (const path of ofName.map((copy) => pathBelow(kept, copy))) {
      const stats = await lstat(path).catch(() => undefined);
      if (stats === undefined || stats.isDirectory()) continue;
      count += 1;
      bytes += stats.size;
      const isSurplus = count > MAX_PER_NAME || (count > MIN_PER_NAME && bytes > MAX_BYTES_PER_NAME);
      if (isSurplus) await unlink(path).catch(() => undefined);
    }
  });
}
