/** Locates the state files of a watch, which are accessible even while the watched folder is missing. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { configPath, hasUnusableKey, type PathOptions, runningHost } from '../../config/paths.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import type { Feed } from '../jobs/feed.js';
import { formerFileOf, openMemory, openOutNames } from './former-records.js';
import { commandKey, digest } from './identity.js';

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

/** @throws CommandError badConfig if the state directory is unknown, because in another one every file would run again */
export function stateFolderOf(options: PathOptions): string {
  if (hasUnusableKey(options)) {
    const problem = `the state_dir of ${configPath(options.config)} cannot be used, so the watch cannot find its records`;
    throw new CommandError(ExitCode.badConfig, `${problem}; see: reelhost up --check`);
  }
  return join(runningHost(options).stateDir, 'watched');
}

/**
 * Records all files known to the watch as gone, because their folder is missing (see old-results.ts). Does nothing if
 * the watch has never run or has no output folder.
 */
export function noteAllGone(watch: Watch): void {
  const files = stateFilesOf(watch);
  const hasRun = existsSync(files.memory) || formerFileOf(files.memory, watch.options) !== undefined;
  if (!hasRun || watch.out === '') return;
  const memory = openMemory(files.memory, watch.options, false, false);
  const claimed = watch.feed.overwrites ? openOutNames(files.outNames, watch.options, false).namesIn(watch.folder) : [];
  const gone = [...new Set([...memory.unsortedNames(), ...claimed])].filter((name) => !memory.hasGone(name));
  if (gone.length > 0) memory.move({ gone });
}
