/**
 * Files that decide what a process does, such as its configuration: only this user or root may be able to write them.
 */

import { readFileSync } from 'node:fs';
import { withOwnedFile } from './file-ownership.js';
import { readOpenSettings } from './settings-file.js';

/**
 * Reads a text file after a look at the opened file. A link is followed where it belongs to this user or root, as tools
 * that manage such files make them.
 * @throws Refusal, or the error of the file system
 */
export function readOwnedFile(path: string): string {
  return withOwnedFile(path, { isSecret: false }, (file) => readFileSync(file, 'utf8'));
}

/**
 * The same for a key or a credential, which other users must not read either. Root may give it to a group of this user,
 * as Kubernetes does. @throws Refusal, also for a file over the size limit of settings
 */
export function readSecretFile(path: string): string {
  return withOwnedFile(path, { isSecret: true }, (file) => readOpenSettings(file, path));
}
