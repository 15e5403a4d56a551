/** Finds private folders below a shared one such as `/tmp`, where another user can take a name first. */
import { accessSync, constants, lstatSync, mkdirSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ownUser } from '@reelhost/protocol';

/** The free space that the locks of sockets and the scratch files of executors need. */
const NEEDED_BYTES = 1024 * 1024;

/**
 * The usual folder of the persistent sockets, which outlast a login. It is the last place where Tay's clients look for
 * a socket.
 */
export function lastingSocketFolder(): string {
  return `/tmp/tay-${ownUser()}`;
}

/** Whether this user may write to `folder`, and its disk has space for a few small files. */
export function hasSpace(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK | constants.X_OK);
    const { blocks, bavail, bsize } = statfsSync(folder);
    // A file system without a limit reports no blocks.
    return blocks === 0 || bavail * bsize >= NEEDED_BYTES;
  } catch {
    return false;
  }
}

/** Where executors keep their small files. */
export function scratchFolder(): string {
  return join(tmpdir(), `reelhost-${ownUser()}`);
}

/**
 * Returns the first of `paths` that is this user's folder with mode 0700, and creates it if it is missing. A link to
 * such a folder does not count.
 */
export function claimPrivateFolder(paths: readonly string[]): string | undefined {
  for (const path of paths) {
    try {
      mkdirSync(path, { mode: 0o700 });
    } catch {
      // The folder exists already, or cannot be made. `isPrivate` decides whether it is usable.
    }
    if (isPrivate(path)) return path;
  }
  return undefined;
}

function isPrivate(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    const entry = lstatSync(path);
    return entry.isDirectory() && entry.uid === ownUser() && (entry.mode & 0o777) === 0o700;
  } catch {
    return false;
  }
}
