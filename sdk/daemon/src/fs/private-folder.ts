/**
 * Makes folders for the owner only (0700), with all missing parents. It creates each level itself: Node's recursive
 * mkdir can hang below /proc, and it misreports a read-only file system.
 *
 * An existing state directory is set to 0700 only if it is empty or has reelhost's files, so that a daemon that runs as
 * root and is given `/etc` by mistake does not lock other users out. New files in it are private either way.
 */

import { accessSync, chmodSync, constants, existsSync, mkdirSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { shellWord } from '@reelhost/protocol/internal';
import { Refusal } from '../process/refusal.js';
import { flushNewFolders } from './durable-names.js';

/** The files of our daemons in a state directory. */
const OURS = /^(?:broker|bridge|gateway|up)\.|^space-reserve/;
/** The broker removes everything in this folder that belongs to no session. */
const SESSIONS = 'sessions';
/** A folder that file systems create themselves, so it does not count as somebody else's content. */
const NOBODYS = 'lost+found';

/**
 * Creates the state directory if it is missing, and returns its real path. Sets an existing one to mode 0700, unless it
 * has files but none of reelhost's. @throws Refusal, or the error of the file system
 */
export function takeStateFolder(path: string): string {
  if (path === '') throw new Refusal('invalid_state_dir', '--state-dir must not be empty');
  makePrivateFolder(resolve(path));
  const folder = realpathSync(path);
  checkStateFolder(folder);
  if ((statSync(folder).mode & 0o077) !== 0 && !isOthers(folder)) chmodSync(folder, 0o700);
  return folder;
}

/** Throws what {@link takeStateFolder} would throw, and changes nothing. */
export function checkStateFolder(folder: string): void {
  const entry = statSync(folder, { throwIfNoEntry: false });
  if (entry === undefined) return accessSync(nearestFolder(folder), constants.W_OK | constants.X_OK);
  if (!entry.isDirectory()) throw new Refusal('invalid_state_dir', `${folder} is a file, not a folder`);
  const { mode, uid } = entry;
  if ((mode & 0o1002) !== 0) throw shared(folder);
  const own = process.getuid?.() ?? uid;
  if (uid !== own) {
    throw new Refusal(
      'foreign_state_dir',
      `${folder} belongs to user ${uid}, this process runs as user ${own}: run it as that user, give the folder to this one (chown ${own} ${shellWord(folder)}) or name another one`,
    );
  }
  if (!isOthers(folder)) return;
  if ((mode & 0o020) !== 0) throw shared(folder);
  const sessions = statSync(join(folder, SESSIONS), { throwIfNoEntry: false });
  if (sessions?.isDirectory() && readdirSync(join(folder, SESSIONS)).length > 0) {
    throw new Refusal(
      'shared_state_dir',
      `${join(folder, SESSIONS)} has files that are not ours, and a broker would remove them; name a folder of its own, for instance ${join(folder, 'reelhost')}`,
    );
  }
}

/** The folder itself, or the first one above it that exists. */
export function nearestFolder(path: string): string {
  return existsSync(path) || dirname(path) === path ? path : nearestFolder(dirname(path));
}

function shared(folder: string): Refusal {
  const message = `${folder} is shared with others; name a folder of its own, for instance ${join(folder, 'reelhost')}`;
  return new Refusal('shared_state_dir', message);
}

/** Whether a folder has files, but none of ours. */
function isOthers(folder: string): boolean {
  const names = readdirSync(folder).filter((name) => name !== NOBODYS);
  return names.length > 0 && !names.some((name) => OURS.test(name));
}

/**
 * Makes a folder and its parents, and flushes their names. Leaves existing ones unchanged.
 * @throws the error of the file system
 */
export function makePrivateFolder(path: string, { flush = true } = {}): void {
  const existing = nearestFolder(resolve(path));
  makeLevels(path);
  if (flush) flushNewFolders(path, existing);
}

function makeLevels(path: string): void {
  if (isThere(path)) return;
  const above = dirname(path);
  if (above !== path) makeLevels(above);
  if (isThere(path)) return;
  // The parent exists, but the system reports it as missing. That happens below /proc.
  const message = `ENOENT: no folder can be made in ${above}, mkdir '${path}'`;
  throw Object.assign(new Error(message), { code: 'ENOENT', path });
}

/** Makes one folder. Returns false when its parent is missing. */
function isThere(path: string): boolean {
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return false;
    if (code !== 'EEXIST' || statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) throw error;
  }
  return true;
}
