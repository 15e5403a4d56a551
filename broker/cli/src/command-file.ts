/**
 * Locates the script of the `reelhost` command, so that it can be started as a child process. This module must stay
 * beside main.ts, because in the bundle `import.meta.url` points into that folder.
 */
import { fileURLToPath } from 'node:url';

/** Absolute path of `bin/reelhost.js`. */
export const COMMAND_FILE = fileURLToPath(new URL('../bin/reelhost.js', import.meta.url));
