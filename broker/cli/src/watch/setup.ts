/** Resolves the folders of a watch. */

import { existsSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { isSameFile } from '@reelhost/chunked/internal';
import { requireUtf8Folder } from '../config/utf8-names.js';
import { OWN_OUT } from '../config/watch-settings.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { FolderPresence, type WatchPaths } from './disks/folder-presence.js';
import type { Feed } from './jobs/feed.js';
import { noteAllGone } from './records/watch-state.js';
import type { Reporter } from './reporter.js';
import type { WatchOptions } from './watch-options.js';

/** The folders, options and dependencies of a watch. */
export interface Setup {
  readonly folder: string;
  /** Empty for a task without `--out`. */
  readonly out: string;
  readonly feed: Feed;
  readonly options: WatchOptions;
  readonly reporter: Reporter;
}

/** Whether the watch knows where its jobs write their results. A task without `{out}` may write anywhere. */
export function knowsResults({ options, feed }: Setup): boolean {
  return options.task === undefined || feed.overwrites;
}

/** The delay before a retry when a folder is missing, the broker has disconnected, or a job cannot be recorded. */
export const RETRY_MS = 5_000;
/** The most symbolic links that are followed, so that a cycle of links ends. */
const MAX_LINKS = 40;

/**
 * Returns the real paths of both folders. A watch that `reelhost up` runs waits for a missing folder, whose disk may be
 * mounted later.
 * @param onWait called before each pause of that wait
 * @throws CommandError usage
 */
export async function resolvePaths(
  { feed, options, reporter }: Omit<Setup, 'folder' | 'out'>,
  onWait?: (paths: WatchPaths, reason: string, isOutMissing: boolean) => Promise<void>,
): Promise<WatchPaths> {
  const [from, to] = [options.folder, options.out ?? options.folder];
  const currentPaths = (): WatchPaths => expectedPaths(options);
  const presence = new FolderPresence(options);
  let wasMissing = false;
  for (let reported = ''; ; await wait(RETRY_MS)) {
    const missing = presence.findMissing(currentPaths(), to === from ? undefined : to);
    if (missing === undefined) break;
    // Record now that all watched files are missing. This watch may exit before another disk or memory card is mounted,
    // whose files may have the same names.
    if (missing.which === 'folder' && !wasMissing) noteAllGone({ ...currentPaths(), feed, options });
    wasMissing ||= missing.which === 'folder';
    const path = missing.which === 'out' ? to : from;
    const reason = missing.reason ?? `${path} is not a folder; mount its disk, or else create it`;
    if (options.attached !== true) throw new CommandError(ExitCode.usage, reason);
    if (reported !== reason) reporter.report({ event: 'held', reason, againInMs: RETRY_MS });
    reported = reason;
    await onWait?.(currentPaths(), reason, missing.which === 'out');
  }
  const paths = currentPaths();
  // Record again that all watched files were missing. The state file is named after the folders' real paths, which a
  // symbolic link on the newly mounted disk may have changed.
  if (wasMissing) noteAllGone({ ...paths, feed, options });
  requireOwnOut(paths);
  return paths;
}

/** @throws CommandError usage */
export function requireOwnOut({ folder, out }: WatchPaths): void {
  if (out !== '' && isSameFile(folder, out)) throw new CommandError(ExitCode.usage, OWN_OUT);
}

/** Returns the real paths of both folders, whether or not they exist. Creates and records nothing. */
export function expectedPaths({ folder, out }: WatchOptions): WatchPaths {
  return { folder: expectedPath(folder), out: out === undefined ? '' : expectedPath(out) };
}

/**
 * Returns the real path that the folder has, or will have once it exists. Dangling symbolic links are followed too,
 * because they may lead to a disk that is not mounted yet.
 */
export function expectedPath(path: string): string {
  let [existing, rest, links] = [path, '', 0];
  while (!existsSync(existing)) {
    const target = links < MAX_LINKS ? linkTarget(existing) : undefined;
    if (target === undefined) [existing, rest] = [dirname(existing), join(basename(existing), rest)];
    else [existing, links] = [target, links + 1];
  }
  requireUtf8Folder(existing);
  return join(realpathSync(existing), rest);
}

function linkTarget(path: string): string | undefined {
  try {
    return resolve(realpathSync(dirname(path)), readlinkSync(path));
  } catch {
    return undefined;
  }
}
