/**
 * Files that decide what a process does, such as its configuration: only this user or root may be able to write them.
 */

import { closeSync, constants, fstatSync, lstatSync, openSync, readFileSync } from 'node:fs';
import { isForeign, ownershipFault, ownUser } from '@reelhost/protocol';
import { shellWord } from '@reelhost/protocol/internal';
import { Refusal } from '../process/refusal.js';

/**
 * Reads a text file after a look at the opened file. A link is followed where it belongs to this user or root, as tools
 * that manage such files make them.
 * @throws Refusal, or the error of the file system
 */
export function readOwnedFile(path: string): string {
  return read(path, false);
}

/**
 * The same for a key or a credential, which other users must not read either. Root may give it to a group of this user,
 * as Kubernetes does. @throws Refusal
 */
export function readSecretFile(path: string): string {
  return read(path, true);
}

function read(path: string, isSecret: boolean): string {
  const entry = lstatSync(path);
  if (isForeign(entry)) throw new Refusal('file_forbidden', ownershipFault(path, entry) ?? path);
  const file = openSync(path, constants.O_RDONLY);
  try {
    const opened = fstatSync(file);
    const fault = ownershipFault(path, opened);
    if (fault !== null) throw new Refusal('file_forbidden', fault);
    const isLent = opened.uid === 0 && ownUser() !== 0;
    if (isSecret && (opened.mode & (isLent ? 0o007 : 0o077)) !== 0) {
      const mode = (opened.mode & 0o777).toString(8).padStart(4, '0');
      const cure = `chmod ${isLent ? 640 : 600} ${shellWord(path)}`;
      throw new Refusal('file_forbidden', `${path} can be read by other users (mode ${mode}): ${cure}`);
    }
    return readFileSync(file, 'utf8');
  } finally {
    closeSync(file);
  }
}
