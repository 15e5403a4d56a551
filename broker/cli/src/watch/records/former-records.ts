/**
 * Brings a watch's records from the default state directory into the one that `state_dir` names, so that no file runs
 * again. They date from before the key was set, or from a release up to 0.16.0, in which a watch that was started by
 * hand ignored the key. The records are copied, because another host may use that directory. A repeat changes nothing.
 */
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { defaultStateDir, type PathOptions, stateDirPath } from '../../config/paths.js';
import { WatchMemory } from './memory.js';
import { OutNames } from './out-names.js';

/** Returns the folder with the watches' former records, or undefined unless `state_dir` has replaced it. */
export function formerFolderOf(options: PathOptions): string | undefined {
  const usual = defaultStateDir();
  return options.stateDir !== undefined || stateDirPath(options) === usual ? undefined : join(usual, 'watched');
}

/** Opens a watch's state file, with the former records of those names for which it has no later one. */
export function openMemory(file: string, options: PathOptions, retries: boolean, isDryRun: boolean): WatchMemory {
  const formerFile = formerFileOf(file, options);
  if (formerFile === undefined) return new WatchMemory(file, retries, isDryRun);
  const [former, own] = [new WatchMemory(formerFile, false, true), new WatchMemory(file, false, isDryRun)];
  const isLater = (name: string): boolean =>
    own.of(name) === undefined || (former.of(name)?.begunAt ?? 0) > (own.of(name)?.begunAt ?? 0);
  // Store the names that have gone first, because nothing is copied again for a name that has its record.
  const gone = former.goneNames().filter((name) => isLater(name) && !own.hasGone(name));
  if (gone.length > 0) own.move({ gone });
  const memos = [...former.unsortedNames()].filter(isLater).flatMap((name) => former.of(name) ?? []);
  if (memos.length > 0) own.addAll(memos);
  // Open the file anew, so that the copied failures count as earlier ones, which `--retry` takes.
  return isDryRun ? own : new WatchMemory(file, retries);
}

/** Opens the claims of an output folder, with the former ones whose file and `{out}` are still free. */
export function openOutNames(file: string, options: PathOptions, isDryRun: boolean): OutNames {
  const own = new OutNames(file, isDryRun);
  const formerFile = formerFileOf(file, options);
  if (formerFile !== undefined) own.merge(new OutNames(formerFile));
  return own;
}

/** Returns the former state file of the same name, if there is one. */
export function formerFileOf(file: string, options: PathOptions): string | undefined {
  const folder = formerFolderOf(options);
  const former = folder && join(folder, basename(file));
  return former !== undefined && existsSync(former) ? former : undefined;
}
