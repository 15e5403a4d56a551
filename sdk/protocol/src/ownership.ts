/**
 * Decides whether a folder, lock file or configuration file can be trusted. It must belong to this user or to root, and
 * other users must not be able to write to it, unless it is a sticky folder. Every process of a host checks this first.
 * socket-place.ts adapts the rule to sockets, which may be shared. docs/reference/local-protocol.md states the rule for
 * other languages.
 */
import { shellWord } from './shell-words.js';

/** The owner and mode of a file or folder, as in `fs.Stats`. */
export interface Owned {
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

const STICKY_FOLDER = 0o041000;

/** Returns the id of the user who runs this process. Only files of this user and of root are trusted. */
export function ownUser(): number {
  return process.getuid?.() ?? 0;
}

/** Whether an entry belongs to somebody other than `own` and root. */
export function isForeign(entry: Owned, own: number = ownUser()): boolean {
  return entry.uid !== own && entry.uid !== 0;
}

/**
 * Whether users other than the owner may write to a file or folder. Write access for the group does not count if `gid`
 * equals `uid`, because that is the owner's private group. A sticky folder such as /tmp does not count either, because
 * other users can add entries to it but cannot replace ours.
 */
function isOpenToOthers({ uid, gid, mode }: Owned): boolean {
  if ((mode & STICKY_FOLDER) === STICKY_FOLDER) return false;
  return (mode & 0o002) !== 0 || ((mode & 0o020) !== 0 && gid !== uid);
}

/** Returns null if the entry can be trusted, and otherwise a message with the problem, the mode and a hint. */
export function ownershipFault(path: string, entry: Owned, own: number = ownUser()): string | null {
  const mode = `mode ${(entry.mode & 0o7777).toString(8).padStart(4, '0')}`;
  if (isForeign(entry, own)) {
    const hint = own === 0 ? `run this as that user (sudo -u '#${entry.uid}' …)` : 'name a place of your own';
    return `${path} belongs to user ${entry.uid} (${mode}), and this process runs as user ${own}: ${hint}`;
  }
  return isOpenToOthers(entry)
    ? `${path} can be written by other users (${mode}): chmod go-w ${shellWord(path)}`
    : null;
}
