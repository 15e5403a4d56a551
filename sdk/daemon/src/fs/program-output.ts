/** Flushes what another program has written, before its job is reported as done. */
import { execFile } from 'node:child_process';
import { accessSync, constants, realpathSync, type Stats, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, isAbsolute } from 'node:path';
import { promisify } from 'node:util';
import { flushFile, flushFolder, ignoreNotFlushable } from '../platform/flush.js';
import { type TreeBounds, walkTree } from './folder-tree.js';

/** The kernel stamps files with a clock that lags by a tick, and some file systems round down to two seconds. */
const STAMP_LAG_MS = 50;
const STAMP_ROUNDING_MS = 2_000;
const MAX_PATH_BYTES = 4_096;

/** Whether a file or folder has changed since {@link watchChanges}. */
export type IsChanged = (stats: Stats) => boolean;

/** Call it before the program starts. It errs towards "changed", also when the clock is set back. */
export function watchChanges(): IsChanged {
  const [wall, mono] = [Date.now(), performance.now()];
  return ({ ctimeMs }) => {
    const since = Math.min(wall, Date.now() - (performance.now() - mono));
    return ctimeMs >= since - (ctimeMs % 10 === 0 ? STAMP_ROUNDING_MS : 0) - STAMP_LAG_MS;
  };
}

/** Flushes a file, and the folders above it whose names have changed. @throws the error of the file system */
export async function flushOutput(path: string, isChanged: IsChanged): Promise<void> {
  const folders = new Set([realpathSync.native(path), path].flatMap(foldersAbove));
  const changed = [...folders].filter((folder) => isChanged(statSync(folder)));
  await Promise.all([flushFile(path), ...changed.map(flushFolder)]);
}

function foldersAbove(path: string): string[] {
  return dirname(path) === path ? [] : [dirname(path), ...foldersAbove(dirname(path))];
}

/** Flushes what has changed below `root`, and the name of `root`. The tree may be hostile: no link is followed. */
export async function flushTree(root: string, bounds: TreeBounds, isChanged: IsChanged): Promise<void> {
  let isComplete = true;
  const overflow = await walkTree(root, bounds, async ({ at, stats }) => {
    if (!(stats.isFile() || stats.isDirectory()) || !isChanged(stats)) return;
    const file = await open(at, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => null);
    if (file === null) isComplete = false;
    else
      await file
        .sync()
        .catch(stats.isFile() ? undefined : ignoreNotFlushable)
        .finally(() => file.close());
  });
  if (overflow !== undefined || !isComplete) await flushFileSystems(root);
  else await Promise.all([root, dirname(root)].map(flushFolder));
}

/**
 * For a program whose outputs are unknown: flushes the file system of `folder`, and each one that a word of its command
 * line points into. This also waits for what other programs have written there.
 * @throws Error if the disk fails, or with the code ENOENT if the host has no `sync`
 */
export async function flushFileSystems(folder: string, words: readonly string[] = []): Promise<void> {
  const names = words.flatMap((word) => [word, word.replace(/^(?:[^/=]*=|file:|-\w(?=\/))/, '')]);
  const paths = names.map((name) => (isAbsolute(name) ? name : `${folder}/${name}`));
  const readable = new Map<number, string | undefined>();
  for (const path of new Set([folder, ...paths.filter((path) => path.length < MAX_PATH_BYTES)])) {
    const { place, dev } = folderAt(path);
    readable.set(dev, readable.get(dev) ?? (isReadable(place) ? place : undefined));
  }
  const places = [...readable.values()].filter((place) => place !== undefined);
  const isEachKnown = process.platform === 'linux' && places.length === readable.size;
  // Node has no syncfs(2). Without arguments, `sync` flushes every file system.
  const argv = isEachKnown ? ['-f', ...places] : [];
  const env = { PATH: `/usr/bin:/bin:${process.env['PATH'] ?? ''}` };
  await promisify(execFile)('sync', argv, { env });
}

/** The folder that holds a path, behind links. For a missing path, the nearest one above it. */
function folderAt(path: string): { place: string; dev: number } {
  for (let at = path; ; at = dirname(at)) {
    try {
      const stats = statSync(at, { throwIfNoEntry: false });
      if (stats?.isDirectory()) return { place: at, dev: stats.dev };
      if (stats?.isFile()) return folderAt(dirname(realpathSync.native(at)));
    } catch (error) {
      // Most words are not paths.
      if (dirname(at) === at) throw error;
    }
  }
}

function isReadable(folder: string): boolean {
  try {
    accessSync(folder, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}
