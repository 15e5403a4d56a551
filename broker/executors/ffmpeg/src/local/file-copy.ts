/** Copies a file even to a disk that refuses `chmod`, where Node's `copyFile` fails because it calls `fchmod`. */
import { constants, createReadStream, createWriteStream, openSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { withUmask } from './permissions.js';

const CHMOD_REFUSED: ReadonlySet<string> = new Set(['EPERM', 'EACCES', 'ENOSYS', 'ENOTSUP']);

/** `to` must not exist. It gets the mode of `from`, or `mode` on a disk where a mode cannot be changed later. */
export async function copyContent(from: string, to: string, mode = 0o600): Promise<void> {
  try {
    // Request a clone, so that Btrfs, XFS and APFS share the blocks.
    await copyFile(from, to, constants.COPYFILE_FICLONE | constants.COPYFILE_EXCL);
  } catch (error) {
    if (!CHMOD_REFUSED.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
    const fd = withUmask(0, () => openSync(to, 'wx', mode & 0o777));
    await pipeline(createReadStream(from), createWriteStream(to, { fd }));
  }
}
