/** Flushes what another program has written, before its job is reported as done. */
import { constants, type Stats } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, isAbsolute, resolve } from 'node:path';
import { MAX_PATH_BYTES, runOnPaths, runScript } from '../platform/fixed-script.js';
import { flushFolder, ignoreNotFlushable, openSmbFile } from '../platform/flush.js';
import { isOnSmb } from '../platform/smb.js';
import { throwIfDiskError } from './disk-errors.js';
import { type TreeBounds, walkTree } from './folder-tree.js';
import { flushNamedFiles } from './named-files.js';

/** The kernel timestamps files with a clock that lags by a tick, and some file systems round down to two seconds. */
const STAMP_LAG_MS = 50;
const STAMP_ROUNDING_MS = 2_000;
/**
 * If the caller does not know when the program started, files that changed within this time are flushed. Older changes
 * need no flush, because macOS writes cached data to the disk every 30 s.
 */
const LATELY_MS = 60_000;

/** Whether a file or folder has changed since {@link watchChanges}. */
export type IsChanged = (stats: Stats) => boolean;

/**
 * Returns a predicate for whether a file has changed since this call. Call it before the program starts. When in doubt,
 * for example after the clock was set back, the predicate returns true.
 */
export function watchChanges(): IsChanged {
  const [wall, mono] = [Date.now(), performance.now()];
  return ({ ctimeMs }) => {
    const since = Math.min(wall, Date.now() - (performance.now() - mono));
    return ctimeMs >= since - (ctimeMs % 10 === 0 ? STAMP_ROUNDING_MS : 0) - STAMP_LAG_MS;
  };
}

/** Flushes what has changed below `root`, and the name of `root`. The tree may be hostile: no link is followed. */
export async function flushTree(root: string, bounds: TreeBounds, isChanged: IsChanged): Promise<void> {
  const isSmb = await isOnSmb(root);
  let isComplete = true;
  const overflow = await walkTree(root, bounds, async ({ at, stats }) => {
    if (!(stats.isFile() || stats.isDirectory()) || !isChanged(stats)) return;
    const openEntry = isSmb && stats.isFile() ? openSmbFile : open;
    const file = await openEntry(at, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(
      throwIfDiskError,
    );
    if (file === undefined) isComplete = false;
    else
      await file
        .sync()
        .catch(stats.isFile() ? undefined : ignoreNotFlushable)
        .finally(() => file.close());
  });
  if (overflow !== undefined || !isComplete) await flushFileSystems(root, [], undefined, runScript, isChanged);
  else await Promise.all([root, dirname(root)].map(flushFolder));
}

/**
 * A shell script that flushes the file system of each path once. For a missing path it uses the nearest existing
 * parent.
 */
const FLUSH_FILE_SYSTEMS = `
first= last= seen=
for path do
  until [ -d "$path" ] || [ -f "$path" ]; do path=\${path%/*}; path=\${path:-/}; done
  [ -d "$path" ] || [ -L "$path" ] || path=\${path%/*}/
  if [ "$path" -ef "$first" ] || [ "$path" -ef "$last" ]; then continue; fi
  last=$path
  if [ -n "$first" ]; then
    seen=\${seen:-" $(stat -Lc %d "$first") "}
    device=$(stat -Lc %d "$path") || exec sync
    case $seen in *" $device "*) continue ;; esac
    seen="$seen$device "
  fi
  first=\${first:-$path}
  [ -r "$path" ] || exec sync
  sync -f "$path" || exit
done`;

/**
 * A shell script that starts a flush of all file systems, and then accesses each path. A hung mount therefore blocks
 * this script instead of its caller.
 */
const START_FLUSH = `
sync || exit
for path do [ -e "$path" ] || :; done`;

/**
 * Flushes the output of a program whose output files are unknown. On Linux it flushes the whole file system of
 * `folder`, and of each path in the command line `words`, so it also waits for other programs' writes there. Other
 * systems cannot do that, so there {@link flushNamedFiles} flushes the files for which `isChanged` is true.
 * @throws Error if the disk fails or the host has no `sync`; the reason of `signal`
 */
export async function flushFileSystems(
  folder: string,
  words: readonly string[] = [],
  signal?: AbortSignal,
  run: typeof runScript = runScript,
  isChanged: IsChanged = changedLately,
): Promise<void> {
  const root = isAbsolute(folder) ? folder : resolve(folder);
  const names = words.flatMap((word) => [word, word.replace(/^(?:[^/=]*=|file:|-\w(?=\/))/, '')]);
  const absolute = names.filter((name) => name !== '').map((name) => (isAbsolute(name) ? name : `${root}/${name}`));
  const paths = absolute.filter((path) => path.length < MAX_PATH_BYTES);
  const isLinux = process.platform === 'linux';
  const script = isLinux ? FLUSH_FILE_SYSTEMS : START_FLUSH;
  const failed = await runOnPaths(script, [root, ...paths], signal, run);
  if (failed !== undefined) throw new Error(failed.stderr || 'sync was killed');
  if (!isLinux) await flushNamedFiles(root, paths, isChanged, signal);
}

function changedLately({ ctimeMs }: Stats): boolean {
  return ctimeMs >= Date.now() - LATELY_MS;
}
