/** Checks the owner and mode of a file after it is opened, so that nobody can exchange it before it is read. */
import { closeSync, constants, fstatSync, lstatSync, openSync } from 'node:fs';
import { isForeign, ownershipFault, ownUser } from '@reelhost/protocol';
import { shellWord } from '@reelhost/protocol/internal';
import { Refusal } from '../process/refusal.js';

/**
 * Opens a file, checks that it belongs to this user or root and that other users cannot write it, and passes its
 * descriptor to `read`. Closes the file afterwards.
 * @param isSecret also requires that other users cannot read the file. If root owns it and this user is not root, its
 *   group may read it
 * @throws Refusal `file_forbidden`, or the error of the file system
 */
export function withOwnedFile(
  path: string,
  { isSecret }: { isSecret: boolean },
  read: (file: number) => string,
): string {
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
      const hint = `chmod ${isLent ? 640 : 600} ${shellWord(path)}`;
      throw new Refusal('file_forbidden', `${path} can be read by other users (mode ${mode}): ${hint}`);
    }
    return read(file);
  } finally {
    closeSync(file);
  }
}
