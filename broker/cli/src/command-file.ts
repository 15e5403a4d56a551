/**
 * Locates the file behind the command `reelhost`, so that it can be started as a child. This module is beside main.ts,
 * because the bundle resolves paths from there.
 */
import { fileURLToPath } from 'node:url';

/** Absolute path of `bin/reelhost.js`. */
export const COMMAND_FILE = fileURLToPath(new URL('../bin/reelhost.js', import.meta.url));
