/** The options and folders of a watch. */

import { existsSync, realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { isSameFile } from '@reelhost/chunked/internal';
import { makeFolder } from '@reelhost/daemon/internal';
import { expandHome, isFolder } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { Feed, FeedFlags } from './feed.js';
import type { Voice } from './voice.js';

/** The options of `watch`. */
export interface WatchOptions extends FeedFlags {
  readonly ext?: readonly string[];
  readonly subfolders?: boolean;
  readonly once?: boolean;
  readonly retry?: boolean;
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
  readonly voice: Voice;
}

/** The next try, when a folder or the broker has just gone. */
export const SOON_MS = 5_000;

/** Absolute paths without links. The watch of an `up` waits for a disk that comes later. @throws CommandError usage */
export async function findPlaces(
  folder: string,
  options: WatchOptions,
  voice: Voice,
): Promise<{ folder: string; out: string }> {
  const [from, to] = [expandHome(folder), expandHome(options.out ?? folder)];
  for (let told = ''; ; await wait(SOON_MS)) {
    // Only the last folder is made: the others may belong to a disk that is not there.
    if (to !== from && !existsSync(to) && isFolder(dirname(to))) makeFolder(to);
    const missing = [from, to].find((path) => !isFolder(path));
    if (missing === undefined) break;
    const reason = `${missing} is not a folder; create it first`;
    if (options.attached !== true) throw new CommandError(ExitCode.usage, reason);
    if (told !== reason) voice.tell({ event: 'held', reason, againInMs: SOON_MS });
    told = reason;
  }
  const places = { folder: realpathSync(from), out: options.out === undefined ? '' : realpathSync(to) };
  if (places.out !== '' && isSameFile(places.folder, places.out)) {
    throw new CommandError(ExitCode.usage, 'the results need a folder of their own, or they would be encoded again');
  }
  return places;
}
