/**
 * Maps a session-relative path of an op to a real one. The confinement itself is the SDK's Workspace (text judged
 * first, then every component on disk); this file adds what belongs to media sessions: names of our own temporary files
 * are reserved.
 */
import { lstat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, normalize } from 'node:path';
import { PIN_FOLDER_SUFFIX, type Pin, pinAt } from '@reelhost/daemon/internal';
import { TaskError, Workspace, type WorkspaceEntry } from '@reelhost/sdk';

/** Temporary files of transfers begin with this; an op may not name them. */
export const RESERVED_PREFIX = '.part-';

/**
 * A job names its session directory, so the name is judged first. The directory must lie right in `sessionsDir`, the
 * folder that the broker named, and must belong to this user alone.
 * @throws TaskError `invalid_path` for a directory elsewhere or of another user, `session_lost` when there is none
 */
export async function checkSessionDir(root: string, sessionsDir: string | undefined): Promise<void> {
  const isThere = sessionsDir === undefined ? isAbsolute(root) : dirname(root) === sessionsDir;
  if (!isThere || normalize(root) !== root || basename(root).endsWith(PIN_FOLDER_SUFFIX))
    throw new TaskError(
      'invalid_path',
      'the session directory is not in the folder that the broker named for sessions',
    );
  const seen = await lstat(root).catch(() => undefined);
  if (!seen?.isDirectory()) throw new TaskError('session_lost', 'the session directory does not exist');
  if (seen.uid !== (process.getuid?.() ?? seen.uid) || (seen.mode & 0o022) !== 0)
    throw new TaskError('invalid_path', 'the session directory belongs to another user, or others may write there');
}

/** What lies at a path, `missing` included. @throws TaskError `invalid_path`. */
export async function resolveSessionPath(root: string, path: unknown): Promise<WorkspaceEntry> {
  return workspaceFor(root, path).resolve(path);
}

/** A file that will be written: its folders are made (0700). @throws TaskError `invalid_path`. */
export async function resolveTarget(root: string, path: unknown): Promise<WorkspaceEntry> {
  return workspaceFor(root, path).output(path);
}

/** A regular file that must exist. @throws TaskError `invalid_path`. */
export async function resolveFile(root: string, path: unknown): Promise<WorkspaceEntry> {
  return workspaceFor(root, path).input(path);
}

/** The pin behind a path, if it names a pinned source. The functions above refuse one. @throws TaskError `invalid_path` */
export async function resolvePin(root: string, path: unknown): Promise<Pin | undefined> {
  const name = sessionNames(path).join('/');
  const pin = pinAt(root, name);
  if (pin !== undefined) await resolveSessionPath(root, dirname(name));
  return pin;
}

/**
 * The names of a path from outside, decided from its text alone. Empty for the session directory itself.
 * @throws TaskError `invalid_path`
 */
export function sessionNames(path: unknown): string[] {
  const text = new Workspace('/').normalize(path);
  const names = text === '.' ? [] : text.split('/');
  if (names.some((name) => name.startsWith(RESERVED_PREFIX)))
    throw new TaskError('invalid_path', `names that begin with "${RESERVED_PREFIX}" are reserved`);
  return names;
}

function workspaceFor(root: string, path: unknown): Workspace {
  sessionNames(path);
  return new Workspace(root);
}
