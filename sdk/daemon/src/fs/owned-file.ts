/** Reads files that control a process, such as its configuration. Only this user or root may be able to write them. */

import { readFileSync } from 'node:fs';
import { withOwnedFile } from './file-ownership.js';
import { readOpenSettings } from './settings-file.js';

/**
 * Reads a text file after checking the owner and mode of the opened file. A link is followed if it belongs to this user
 * or root, because tools that manage such files create links.
 * @throws Refusal, or the error of the file system
 */
export function readOwnedFile(path: string): string {
  return withOwnedFile(path, { isSecret: false }, (file) => readFileSync(file, 'utf8'));
}

/**
 * Like {@link readOwnedFile}, for a key or a credential, which other users must not read either. A file that root owns
 * may be group-readable if this user is not root, because Kubernetes mounts secrets that way.
 * @throws Refusal, also for a file over the size limit of settings
 */
export function readSecretFile(path: string): string {
  return withOwnedFile(path, { isSecret: true }, (file) => readOpenSettings(file, path));
}
