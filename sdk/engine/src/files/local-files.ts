/** Writes local files and folders so that they survive a power cut. A file is replaced atomically. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { type FileHandle, mkdir, open, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { replaceFile } from '@reelhost/daemon/fs/file-replacement';
import { inheritPermissions } from '@reelhost/daemon/fs/inherited-permissions';
import { flushFolder } from '@reelhost/daemon/platform/flush';
import { fitStem } from '@reelhost/media/internal';

const PARTIAL = /^(.*)\.[0-9a-f]{8}\.partial$/s;
const COPY_BYTES = 1024 ** 2;
const folderCheck = new AsyncLocalStorage<() => Promise<void>>();

/** Writes a partial file beside `path`, with the permissions of the file there, and renames it when it is whole. */
export async function writeWhole(path: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
  // Create the folder if necessary, so that hours of work do not fail at the end.
  await makeFolder(dirname(path));
  await writeAndRename(path, bytes);
  // Flush the folder so that the rename is durable, because the caller removes the store's copy next.
  await flushFolder(dirname(path));
}

async function writeAndRename(path: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
  const partial = join(dirname(path), `${partialStem(path)}.${randomUUID().slice(0, 8)}.partial`);
  const before = await versionOf(path);
  const file = await open(partial, 'wx+', before === undefined ? 0o666 : 0o600);
  try {
    if (before !== undefined) await inheritPermissions(file, path);
    await writeFile(file, bytes);
    if ((await versionOf(path)) !== before) await inheritPermissions(file, path);
    await file.sync();
    await replaceFile(partial, path).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
      // Another download to this path has removed the partial file as a leftover. Write a new one from the open handle,
      // through which the content can still be read.
      return writeAndRename(path, contentOf(file));
    });
  } finally {
    await file.close().finally(() => rm(partial, { force: true }));
  }
}

/** Returns a value that changes with a regular file's permissions, or undefined if there is no such file. */
async function versionOf(path: string): Promise<bigint | undefined> {
  const stats = await stat(path, { bigint: true }).catch(throwIfDiskError);
  return stats?.isFile() ? stats.ctimeNs : undefined;
}

async function* contentOf(file: FileHandle): AsyncGenerator<Uint8Array> {
  for (let position = 0; ; ) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(COPY_BYTES), 0, COPY_BYTES, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/**
 * Removes the partial files of killed downloads. A running download's partial file looks the same and may be removed
 * too, which `writeWhole` tolerates. Each folder is listed only once, because it may receive thousands of files.
 */
export class Leftovers {
  readonly #folders = new Map<string, Promise<Map<string, string[]>>>();

  /** Removes the partial files of `path`, and ignores a failure such as a missing permission. */
  async remove(path: string): Promise<void> {
    const folder = resolve(dirname(path));
    const found = this.#folders.get(folder) ?? partialsIn(folder);
    this.#folders.set(folder, found);
    for (const name of (await found).get(partialStem(path))?.splice(0) ?? [])
      await rm(join(dirname(path), name)).catch(() => undefined);
  }
}

/** The names of the partial files, by their stem. */
async function partialsIn(folder: string): Promise<Map<string, string[]>> {
  const partials = new Map<string, string[]>();
  for (const name of await readdir(folder).catch(() => [])) {
    const stem = PARTIAL.exec(name)?.[1];
    if (stem !== undefined) partials.set(stem, [...(partials.get(stem) ?? []), name]);
  }
  return partials;
}

/** Returns the file's name, shortened if the suffix of a partial file would not fit after it. */
function partialStem(path: string): string {
  return fitStem(basename(path), '.01234567.partial');
}

/**
 * Runs `work`, and calls `check` before each download to a file and each `makeFolder` inside it. `check` may delay that
 * write until the disk is available, or throw to prevent it.
 */
export function withFolderCheck<T>(check: () => Promise<void>, work: () => Promise<T>): Promise<T> {
  return folderCheck.run(check, work);
}

/** Calls the check of the enclosing {@link withFolderCheck}, if there is one. */
export async function checkFolder(): Promise<void> {
  await folderCheck.getStore()?.();
}

/** Creates a folder with its missing parents, and flushes the parent of each new folder to make it durable. */
export async function makeFolder(path: string): Promise<void> {
  await checkFolder();
  const first = await mkdir(resolve(path), { recursive: true });
  if (first === undefined) return;
  for (let made = resolve(path); made.length >= first.length; made = dirname(made)) await flushFolder(dirname(made));
}
