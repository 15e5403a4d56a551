/**
 * Locates the files that Node runs directly, as a process or a worker thread. Node cannot start TypeScript, so tests
 * that run from `src/` get the built file in `dist/`.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';

/** Returns the URL of a built file. `name`, such as `./guardian-main.js`, is relative to the module at `from`. */
export function builtFile(name: string, from: string): URL {
  const beside = new URL(name, from);
  const path = fileURLToPath(beside);
  return existsSync(path)
    ? beside
    : pathToFileURL(path.replace(/([/\\]executors[/\\][\w-]+[/\\])src([/\\])/, '$1dist$2'));
}

/** Locates a file of this package, even if the package is part of a bundle. `name` must be one that it exports. */
export function ownFile(name: string): URL {
  return pathToFileURL(createRequire(import.meta.url).resolve(`@reelhost/session-ops/${name}`));
}
