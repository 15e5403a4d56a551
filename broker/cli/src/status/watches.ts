/** Describes the watches for `status` and `health`. */
import { basename } from 'node:path';
import { answersSoon } from '@reelhost/daemon/fs/disk-wait';
import type { Trouble } from '../client/health/trouble.js';
import type { UpPartStatus } from '../client/state-dir/status-file.js';
import type { StoredWatchStatus, WatchStatus } from '../client/state-dir/watch-status.js';
import { shortName } from '../config/part-names.js';
import { count } from '../terminal/amounts.js';
import { type Colors, plain } from '../terminal/terminal.js';

export const WATCH_HELD = 'watch_held';

/** Returns the problems of the watches that have files left. A share that hangs delays this by two seconds. */
export async function watchTroubles(watches: readonly StoredWatchStatus[]): Promise<Trouble[]> {
  return (await Promise.all(watches.filter(({ watch }) => watch.left > 0).map(troublesOf))).flat();
}

async function troublesOf({ watch, shares }: StoredWatchStatus): Promise<Trouble[]> {
  const about = (why: string | null): string =>
    plain(`watch ${basename(watch.folder)} has ${count(watch.left, 'file')} left: ${why}`);
  // A file whose job is queued or running is not held back yet, so only the further files count.
  if (watch.isDiskFault && watch.further > 0) {
    const fix = 'restore the folder or free some space; the watch tries again by itself';
    return [{ code: WATCH_HELD, message: about(watch.reason), fix }];
  }
  // A hung share blocks the watch, so that it cannot report this itself. The problem has a code of its own, because the
  // slow answers of a busy share must not add up to `unhealthy`.
  const answers = await Promise.all(shares.map(answersSoon));
  const silent = shares.find((_, at) => !answers[at]);
  const fix = 'check the server of the share; the watch goes on by itself';
  return silent === undefined ? [] : [{ code: 'watch_hung', message: about(`${silent} does not answer`), fix }];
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
