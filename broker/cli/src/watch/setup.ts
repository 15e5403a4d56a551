/** The options and folders of a watch. */

import { existsSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { isSameFile } from '@reelhost/chunked/internal';
import { expandHome } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { Feed, FeedFlags } from './feed.js';
import { FolderPresence } from './folder-presence.js';
import type { Reporter } from './reporter.js';
import { noteAllGone } from './watch-state.js';

/** The options of `watch`. */
export interface WatchOptions extends FeedFlags {
  readonly ext?: readonly string[];
  readonly subfolders?: boolean;
  readonly once?: boolean;
  readonly retry?: boolean;
  readonly backup?: boolean;
  readonly atOnce: number;
  readonly settle?: number;
  readonly attached?: boolean;
  readonly json?: boolean;
}

/** What a watch works with. */
export interface Setup {
  readonly folder: string;
  /** Empty for a task without `--out`. */
  readonly out: string;
  readonly feed: Feed;
  readonly options: WatchOptions;
  readonly reporter: Reporter;
}

/** False for a task without `{out}`, which may write anywhere. */
export function knowsResults({ options, feed }: Setup): boolean {
  return options.task === undefined || feed.overwrites;
}

/** The next try, when a folder or the broker has just gone. */
export const RETRY_MS = 5_000;
/** Ends the search in a loop of links. */
const MAX_LINKS = 40;

/** Absolute paths without links. The watch of an `up` waits for a disk that comes later. @throws CommandError usage */
export async function resolvePaths(
  folder: string,
  { feed, options, reporter }: Omit<Setup, 'folder' | 'out'>,
): Promise<{ folder: string; out: string }> {
  const [from, to] = [expandHome(folder), expandHome(options.out ?? folder)];
  const currentPaths = (): { folder: string; out: string } => ({
    folder: expectedPath(from),
    out: options.out === undefined ? '' : expectedPath(to),
  });
  const presence = new FolderPresence(options);
  let wasMissing = false;
  for (let reported = ''; ; await wait(RETRY_MS)) {
    const missing = presence.findMissing(currentPaths(), to === from ? undefined : to);
    if (missing === undefined) break;
    // Noted at once, because this watch may end before the next card comes.
    if (missing.which === 'folder' && !wasMissing) noteAllGone({ ...currentPaths(), feed, options });
    wasMissing ||= missing.which === 'folder';
    const reason = missing.reason ?? `${missing.which === 'out' ? to : from} is not a folder; create it first`;
    if (options.attached !== true) throw new CommandError(ExitCode.usage, reason);
    if (reported !== reason) reporter.report({ event: 'held', reason, againInMs: RETRY_MS });
    reported = reason;
  }
  const paths = currentPaths();
  // A link may have come with the disk, so that only now is the watch's state found.
  if (wasMissing) noteAllGone({ ...paths, feed, options });
  if (paths.out !== '' && isSameFile(paths.folder, paths.out)) {
    throw new CommandError(ExitCode.usage, 'the results need a folder of their own, or they would be encoded again');
  }
  return paths;
}

/** The real path, or the one that a missing folder will have. A link may lead to a disk that is away. */
function expectedPath(path: string): string {
  let [existing, rest, links] = [path, '', 0];
  while (!existsSync(existing)) {
    const target = links < MAX_LINKS ? linkTarget(existing) : undefined;
    if (target === undefined) [existing, rest] = [dirname(existing), join(basename(existing), rest)];
    else [existing, links] = [target, links + 1];
  }
  return join(realpathSync(existing), rest);
}

function linkTarget(path: string): string | undefined {
  try {
    return resolve(realpathSync(dirname(path)), readlinkSync(path));
  } catch {
    return undefined;
  }
}
