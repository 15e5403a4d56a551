/**
 * Refuses the names that are not UTF-8. Node replaces their invalid bytes with U+FFFD, so a command would create and
 * fill another folder than the user's. A name that really contains U+FFFD works.
 */
import { isUtf8 } from 'node:buffer';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { CommandError, ExitCode } from '../exit-codes.js';

/** Use it instead of `process.cwd()` wherever a path is opened or stored. @throws CommandError usage */
export function currentFolder(): string {
  const folder = process.cwd();
  if (folder.includes('\ufffd')) requireUtf8Folder('.', 'the current folder');
  return folder;
}

/** Checks the real path of an existing folder. @throws CommandError usage */
export function requireUtf8Folder(path: string, what = `the folder behind ${path}`): void {
  if (!isUtf8(realpathSync.native(path, 'buffer'))) throw notUtf8(`the name of ${what}`);
}

/** Checks all arguments of this process. It checks nothing without /proc. @throws CommandError usage */
export function requireUtf8Arguments(): void {
  if (existsSync('/proc/self/cmdline') && !isUtf8(readFileSync('/proc/self/cmdline'))) throw notUtf8('an argument');
}

function notUtf8(subject: string): CommandError {
  return new CommandError(ExitCode.usage, `${subject} is not UTF-8; convert it, for example with convmv`);
}
