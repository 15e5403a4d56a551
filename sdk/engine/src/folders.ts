/** Makes names survive a power cut. This library does not depend on the daemons' package; a test keeps both equal. */
import { mkdir, open } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';

/** A write-only drop folder cannot be opened. Windows and some network and FUSE file systems cannot flush a folder. */
const FOLDER_NOT_FLUSHABLE = new Set(['EACCES', 'EPERM', 'EINVAL', 'EISDIR', 'ENOTSUP', 'ENOSYS', 'EBADF']);

/** Flushes the names in a folder, where its file system can. @throws other errors, such as EIO */
export async function flushFolder(path: string): Promise<void> {
  try {
    const folder = await open(path, 'r');
    await folder.sync().finally(() => folder.close());
  } catch (error) {
    if (!FOLDER_NOT_FLUSHABLE.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}

/** Creates a folder with its missing parents, and flushes their names. */
export async function makeFolder(path: string): Promise<void> {
  const first = await mkdir(resolve(path), { recursive: true });
  if (first === undefined) return;
  for (let made = resolve(path); made.length >= first.length; made = dirname(made)) await flushFolder(dirname(made));
}
