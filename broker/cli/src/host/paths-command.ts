/** Implements `reelhost paths`, which prints the host's paths, whether or not they exist yet. */

import { hostPaths, type PathOptions } from '../config/paths.js';
import { print, printJson } from '../terminal/terminal.js';

/** Prints one path per line. */
export async function paths(options: PathOptions & { json?: boolean }): Promise<number> {
  const found = hostPaths(options);
  if (options.json === true) printJson({ schema: 'reelhost.paths/1', ...found });
  else for (const [name, path] of Object.entries(found)) print(`${name.padEnd(9)} ${path}`);
  return 0;
}
