/** Reads the configuration for `watch`: the `[[watch]]` tables of a folder, and the names of the tasks. */
import { existsSync } from 'node:fs';
import { readConfig, type UpConfig } from '../config/config.js';
import { hostPaths, type PathOptions } from '../config/paths.js';
import { usage } from '../exit-codes.js';
import { adviceFor } from '../submit/task-host.js';
import { expectedPath } from './setup.js';
import type { WatchOptions } from './watch-options.js';

/** Checks the file of `--config`, which a running host would not read. @throws CommandError badConfig */
export async function requireConfig(options: PathOptions): Promise<void> {
  await readConfig(hostPaths(options));
}

/** @throws CommandError usage if the folder has no `[[watch]]`, or badConfig */
export async function configuredWatches(options: WatchOptions): Promise<WatchOptions[]> {
  const config = await readTablesOf(options);
  if (config === undefined) {
    const advice = 'put the new paths there first, or give the arguments of the watch, such as --out and --preset';
    throw usage(`${hostPaths(options).config} has no [[watch]] of ${expectedPath(options.folder)}; ${advice}`);
  }
  return config.watch.map((table) => ({ ...options, ...table, isConfigured: true }));
}

/** Returns the configuration with only the `[[watch]]` tables of the folder, or undefined if it has none. */
async function readTablesOf(options: WatchOptions): Promise<UpConfig | undefined> {
  const places = hostPaths(options);
  if (!existsSync(places.config)) return undefined;
  const config = await readConfig(places);
  const path = expectedPath(options.folder);
  const watch = config.watch.filter((table) => expectedPath(table.folder) === path);
  return watch.length === 0 ? undefined : { ...config, watch };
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
