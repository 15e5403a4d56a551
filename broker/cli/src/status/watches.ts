/** Describes the watches for `status` and `health`. */
import { basename } from 'node:path';
import type { Trouble } from '../client/health/trouble.js';
import type { UpPartStatus } from '../client/state-dir/status-file.js';
import type { WatchStatus } from '../client/state-dir/watch-status.js';
import { shortName } from '../config/part-names.js';
import { count } from '../terminal/amounts.js';
import { type Colors, plain } from '../terminal/terminal.js';

export const WATCH_HELD = 'watch_held';

/** A file whose job is queued or running is not held back yet, so only the further files count. */
export function watchTroubles(watches: readonly WatchStatus[]): Trouble[] {
  return watches
    .filter(({ isDiskFault, further }) => isDiskFault && further > 0)
    .map(({ folder, left, reason }) => ({
      code: WATCH_HELD,
      message: plain(`watch ${basename(folder)} has ${count(left, 'file')} left: ${reason}`),
      fix: 'restore the folder or free some space; the watch tries again by itself',
    }));
}

/**
 * Lists the running watches of `up`, and then those that were started by hand. A crashed watch appears among the
 * problems instead.
 */
export function watchLines(parts: readonly UpPartStatus[], watches: readonly WatchStatus[], colors: Colors): string[] {
  const own = parts.filter(({ name, phase }) => name.startsWith('watch ') && phase === 'running');
  const linesOf = (name: string, folder: string | undefined, watch: WatchStatus | undefined): string[] => {
    const facts = [name, folder && plain(folder), watch?.left ? `${count(watch.left, 'file')} left` : undefined];
    const why = watch?.reason ? [`          ${plain(watch.reason)}`] : [];
    return [`${colors.bold('watch')}     ${facts.filter(Boolean).join(', ')}`, ...why];
  };
  const byPid = new Map<number | null, WatchStatus>(watches.map((watch) => [watch.pid, watch]));
  const others = watches.filter(({ pid }) => !own.some((part) => part.pid === pid));
  return [
    ...own.flatMap(({ name, folder, pid }) => linesOf(shortName(name), folder, byPid.get(pid))),
    ...others.flatMap((watch) => linesOf(`process ${watch.pid}`, watch.folder, watch)),
  ];
}
