/** Finds the `[[watch]]` tables of a folder for `--mark-done`, and turns each into the arguments of its watch. */
import { existsSync } from 'node:fs';
import { readConfig } from '../config/config.js';
import { expandHome, hostPaths } from '../config/paths.js';
import { usage } from '../exit-codes.js';
import { addExtensions } from '../terminal/name-flags.js';
import { expectedPath, type WatchArguments, type WatchOptions } from './setup.js';

/**
 * Passes on only the keys that decide a watch's identity and its files. They must mean what they do in up/plan/plan.ts.
 * @throws CommandError usage if the folder has no `[[watch]]`, or badConfig
 */
export async function configuredWatches(folder: string, options: WatchOptions): Promise<WatchArguments[]> {
  const places = hostPaths(options);
  const config = existsSync(places.config) ? await readConfig(places) : undefined;
  const path = expectedPath(expandHome(folder));
  const tables = config?.watch.filter((table) => expectedPath(table.folder) === path) ?? [];
  if (config === undefined || tables.length === 0) {
    const advice = 'put the new paths there first, or give the arguments of the watch, such as --out and --preset';
    throw usage(`${places.config} has no [[watch]] of ${path}; ${advice}`);
  }
  return tables.map(({ folder, command = [], out, preset, task, args, ext, exclude = [], subfolders }) => ({
    folder,
    words: command,
    options: {
      ...options,
      stateDir: config.stateDir,
      subfolders,
      exclude,
      ...(out !== undefined && { out }),
      ...(preset !== undefined && { preset }),
      ...(task !== undefined && { task }),
      ...(args !== undefined && { args: JSON.stringify(args) }),
      ...(ext !== undefined && { ext: addExtensions(ext.join(',')) }),
    },
  }));
}
