/**
 * Decides whether a folder, lock file or configuration file can be trusted. It must belong to this user or to root, and
 * other users must not be able to write to it, unless it is a sticky folder. Every process of a host checks this first.
 * socket-place.ts adapts the rule to sockets, which may be shared. docs/reference/local-protocol.md states the rule for
 * other languages.
 */
import { shellWord } from './shell-words.js';

/** Owner and mode of an entry, as in `fs.Stats`. */
export interface Owned {
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

const STICKY_FOLDER = 0o041000;

/** The id of the user whose entries this process trusts, besides root's. */
export function ownUser(): number {
  return process.getuid?.() ?? 0;
}

/** Whether an entry belongs to somebody other than `own` and root. */
export function isForeign(entry: Owned, own: number = ownUser()): boolean {
  return entry.uid !== own && entry.uid !== 0;
}

/**
 * Whether users other than the owner may write. A group with the owner's number is the owner's private group. In a
 * sticky folder such as /tmp others can add entries, but cannot replace ours.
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
