/** Locates the state files of a watch, which are accessible even while the watched folder is missing. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type PathOptions, runningHost } from '../../config/paths.js';
import type { Feed } from '../jobs/feed.js';
import { commandKey, digest } from './identity.js';
import { WatchMemory } from './memory.js';
import { OutNames } from './out-names.js';

/** The values that determine where a watch's state files are. Symbolic links in `folder` and `out` are resolved. */
interface Watch {
  readonly folder: string;
  readonly out: string;
  readonly feed: Feed;
  readonly options: PathOptions;
}

export function stateFilesOf({ folder, out, feed, options }: Watch): Record<'memory' | 'lock' | 'outNames', string> {
  const state = stateFolderOf(options);
  const own = join(state, digest(commandKey(folder, out, feed.key)));
  return {
    memory: `${own}.jsonl`,
    lock: `${own}.lock`,
    outNames: join(state, `${digest(out)}.names`),
  };
}

export function stateFolderOf(options: PathOptions): string {
  return join(runningHost(options).stateDir, 'watched');
}

/**
 * Records all files known to the watch as gone, because their folder is missing (see old-results.ts). Does nothing if
 * the watch has never run or has no output folder.
 */
export function noteAllGone(watch: Watch): void {
  const files = stateFilesOf(watch);
  if (!existsSync(files.memory) || watch.out === '') return;
  const memory = new WatchMemory(files.memory, false);
  const claimed = watch.feed.overwrites ? new OutNames(files.outNames).namesIn(watch.folder) : [];
  const gone = [...new Set([...memory.unsortedNames(), ...claimed])].filter((name) => !memory.hasGone(name));
  if (gone.length > 0) memory.move({ gone });
}
