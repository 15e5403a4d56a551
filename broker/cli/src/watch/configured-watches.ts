/** Reads the configuration for `--mark-done`: the `[[watch]]` tables of a folder, and the names of the tasks. */
import { existsSync } from 'node:fs';
import { readConfig } from '../config/config.js';
import { expandHome, hostPaths } from '../config/paths.js';
import { usage } from '../exit-codes.js';
import { adviceFor } from '../submit/task-host.js';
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

/**
 * Returns a warning if the watch's task looks mistyped, because its marks would not count for the right name. Only a
 * host knows all tasks, so this is no error.
 */
export async function unknownTaskWarning(options: WatchOptions): Promise<string | undefined> {
  const { task } = options;
  if (task === undefined) return undefined;
  // A mark with the watch's arguments needs no configuration.
  const config = await readConfig(hostPaths(options)).catch(() => undefined);
  if (config === undefined || config.executor.some(({ command }) => command !== undefined)) return undefined;
  const names = config.task.map(({ name }) => name);
  if (names.length === 0 || names.includes(task)) return undefined;
  return `warning: ${config.file} has no task "${task}", and the marks count only for that name; ${adviceFor(task, names)}`;
}
