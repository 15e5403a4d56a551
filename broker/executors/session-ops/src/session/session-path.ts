/**
 * Maps an op's session-relative path to a real one. The SDK's Workspace keeps the path inside the session, by
 * validating the text and then every component on disk. This file also reserves the names of our own temporary files.
 */
import { lstat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, normalize } from 'node:path';
import { type Pin, pinAt } from '@reelhost/daemon/cache/pins';
import { PIN_FOLDER_SUFFIX } from '@reelhost/daemon/host/state-dir';
import { TaskError, Workspace, type WorkspaceEntry } from '@reelhost/sdk';

/** The name prefix of the temporary files of transfers. An op's paths may not contain a name that begins with it. */
export const RESERVED_PREFIX = '.part-';

/**
 * Validates the session directory that a job names. The directory must lie directly in `sessionsDir`, the folder that
 * the broker named, and must belong to this user alone.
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

/** Returns what is at a path, which may be `missing`. @throws TaskError `invalid_path`. */
export async function resolveSessionPath(root: string, path: unknown): Promise<WorkspaceEntry> {
  return workspaceFor(root, path).resolve(path);
}

/** Resolves a file that will be written, and creates its folders with mode 0700. @throws TaskError `invalid_path`. */
export async function resolveTarget(root: string, path: unknown): Promise<WorkspaceEntry> {
  return workspaceFor(root, path).output(path);
}

/** Resolves a regular file that must exist. @throws TaskError `invalid_path`. */
export async function resolveFile(root: string, path: unknown): Promise<WorkspaceEntry> {
  return workspaceFor(root, path).input(path);
}

/**
 * Returns the pin at `path`, or undefined if there is none. Call it before the `resolve…` functions above, because they
 * reject a pin's path.
 * @throws TaskError `invalid_path`
 */
export async function resolvePin(root: string, path: unknown): Promise<Pin | undefined> {
  const name = sessionNames(path).join('/');
  const pin = pinAt(root, name);
  if (pin !== undefined) await resolveSessionPath(root, dirname(name));
  return pin;
}

/**
 * Validates the text of an untrusted path, and splits it into names. The list is empty for the session directory
 * itself.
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
