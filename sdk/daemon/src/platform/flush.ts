/**
 * Makes writes survive a power cut. A new file takes three steps: flush the file, give it its name, flush the folder.
 * Only then may it be reported as done. On macOS, Node's flush also empties the drive's cache, but SQLite's does so
 * only with `fullfsync`.
 */
import { closeSync, constants, fsyncSync, openSync, promises } from 'node:fs';
import { throwIfDiskError } from '../fs/disk-errors.js';
import { isOnSmb } from './smb.js';

/**
 * The error codes which mean that a folder cannot be flushed. A folder without read permission cannot be opened, and
 * Windows and some network and FUSE file systems cannot flush any folder.
 */
const FOLDER_NOT_FLUSHABLE = new Set(['EACCES', 'EPERM', 'EINVAL', 'EISDIR', 'ENOTSUP', 'ENOSYS', 'EBADF']);

/** Flushes a file's content and attributes, but not its name. @throws the error of the file system */
export async function flushFile(path: string | Buffer): Promise<void> {
  const isSmbFile = (await isOnSmb(path)) && (await promises.stat(path)).isFile();
  await flushAndClose(await (isSmbFile ? openSmbFile(path) : promises.open(path, 'r')));
}

/**
 * Opens a regular file on SMB for reading and writing, because Linux ignores `fsync` on a read-only descriptor there.
 * @param flags the flags for a read-only open, which is the fallback if the file cannot be opened for writing
 */
export function openSmbFile(path: string | Buffer, flags = constants.O_RDONLY): Promise<promises.FileHandle> {
  return promises
    .open(path, flags | constants.O_RDWR)
    .catch((error) => throwIfDiskError(error) ?? promises.open(path, flags));
}

function flushAndClose(file: promises.FileHandle): Promise<void> {
  return file.sync().finally(() => file.close());
}

/** Flushes the names in a folder, where its file system can. @throws other errors, such as EIO */
export function flushFolder(path: string | Buffer): Promise<void> {
  return promises.open(path, 'r').then(flushAndClose).catch(ignoreNotFlushable);
}

/** The blocking form of {@link flushFolder}. */
export function flushFolderSync(path: string): void {
  let folder: number | undefined;
  try {
    folder = openSync(path, 'r');
    fsyncSync(folder);
  } catch (error) {
    ignoreNotFlushable(error);
  } finally {
    if (folder !== undefined) closeSync(folder);
  }
}

/** @throws the error, unless it only says that a folder cannot be flushed */
export function ignoreNotFlushable(error: unknown): void {
  if (!FOLDER_NOT_FLUSHABLE.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
}

/** Sets when a connection in WAL mode flushes: at each commit (`FULL`), or only around checkpoints (`NORMAL`). */
export function setSqliteFlush(database: { pragma(source: string): unknown }, level: 'FULL' | 'NORMAL'): void {
  database.pragma('fullfsync = ON');
  database.pragma('checkpoint_fullfsync = ON');
  database.pragma(`synchronous = ${level}`);
}
