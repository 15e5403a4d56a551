/**
 * Walks and removes folders whose content a hostile program made: nested 3,000 levels deep, closed to their owner,
 * named with bytes that are not UTF-8, or swapped for a link at the worst moment.
 *
 * On Linux each folder is opened once, never through a link, and its entries are reached through that handle. So no
 * swap leads outside, and no path gets too long. Elsewhere paths are used, and a process that swaps folders at the
 * right moment is not noticed.
 */
import { randomUUID } from 'node:crypto';
import { constants, existsSync, type Stats } from 'node:fs';
import { chmod, type FileHandle, lstat, open, opendir, readdir, rename, rmdir, unlink } from 'node:fs/promises';

/** Linux: opens a folder without the right to read it. Node has no name for it. */
const O_PATH = 0o10000000;
const HAS_HANDLE_PATHS = process.platform === 'linux' && existsSync('/proc/self/fd');
const AT_ONCE = 32;
/** A program that still runs may add files while its folder is removed. */
const PASSES = 3;

interface Folder {
  /** A path to one of its entries, valid while the folder is open. */
  entry(name: Buffer): Buffer;
  readonly path: Buffer;
  close(): Promise<void>;
}

/** Opens a folder and gives the owner all rights to it. @throws ENOTDIR or ELOOP when it is a link or a file */
async function openFolder(path: string | Buffer): Promise<Folder> {
  let handle: FileHandle | undefined;
  let real = typeof path === 'string' ? Buffer.from(path) : path;
  if (HAS_HANDLE_PATHS) {
    handle = await open(path, O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    real = Buffer.from(`/proc/self/fd/${handle.fd}`);
  }
  try {
    const stats = await (handle?.stat() ?? lstat(path));
    if (!stats.isDirectory()) throw Object.assign(new Error(`ENOTDIR: not a folder, '${path}'`), { code: 'ENOTDIR' });
    // We cannot change the mode of another user's folder. If it is closed to us, reading it fails.
    if ((stats.mode & 0o700) !== 0o700) await chmod(real, 0o700).catch(() => undefined);
  } catch (error) {
    await handle?.close();
    throw error;
  }
  const prefix = Buffer.concat([real, Buffer.from('/')]);
  return { path: real, entry: (name) => Buffer.concat([prefix, name]), close: async () => handle?.close() };
}

/** Calls `work` with each name, AT_ONCE at a time. */
async function forEachName(
  names: AsyncIterable<Buffer> | Iterable<Buffer>,
  work: (name: Buffer) => Promise<void>,
): Promise<void> {
  let batch: Promise<void>[] = [];
  for await (const name of names) {
    batch.push(work(name));
    if (batch.length < AT_ONCE) continue;
    await Promise.all(batch);
    batch = [];
  }
  await Promise.all(batch);
}

async function* namesIn(folder: Folder): AsyncGenerator<Buffer> {
  // The type of `opendir` does not know that names can be buffers.
  const entries = await opendir(folder.path as unknown as string, { encoding: 'buffer' as BufferEncoding });
  for await (const { name } of entries) yield name as unknown as Buffer;
}

export interface TreeEntry {
  /** Relative to the root. One character per byte (latin1), so that every name survives. */
  readonly path: string;
  /** Where the entry can be reached while it is visited. */
  readonly at: Buffer;
  readonly stats: Stats;
}

/** Bounds of a walk: hostile trees end it early. */
export interface TreeBounds {
  readonly entries: number;
  readonly depth: number;
}

/**
 * Visits everything below `root`, folders included, links not followed. Entries that vanish meanwhile are left out.
 * @returns the bound that ended the walk, or undefined when all was visited
 */
export async function walkTree(
  root: string,
  bounds: TreeBounds,
  visit: (entry: TreeEntry) => Promise<void> | void,
): Promise<keyof TreeBounds | undefined> {
  let seen = 0;
  let broken: keyof TreeBounds | undefined;
  async function* bounded(names: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const name of names) {
      seen += 1;
      if (seen > bounds.entries) {
        broken = 'entries';
        return;
      }
      yield name;
    }
  }
  const walk = async (path: Buffer, above: string, depth: number): Promise<void> => {
    if (depth > bounds.depth) {
      broken = 'depth';
      return;
    }
    let folder: Folder;
    try {
      folder = await openFolder(path);
    } catch (error) {
      if (isGone(error)) return;
      throw error;
    }
    const folders: Buffer[] = [];
    try {
      await forEachName(bounded(namesIn(folder)), async (name) => {
        const at = folder.entry(name);
        const stats = await lstat(at).catch(() => undefined);
        if (stats === undefined) return;
        if (stats.isDirectory()) folders.push(name);
        await visit({ path: above + name.toString('latin1'), at, stats });
      });
      for (const name of folders) {
        if (broken !== undefined) return;
        await walk(folder.entry(name), `${above}${name.toString('latin1')}/`, depth + 1);
      }
    } finally {
      await folder.close();
    }
  };
  await walk(Buffer.from(root), '', 1);
  return broken;
}

/**
 * Removes everything in a folder; the folder itself stays. Each folder further down is first moved up to the first
 * level, so depth does not matter. Never leaves the folder, never follows a link.
 * @throws the first error of the file system, after everything else was removed
 */
export async function emptyFolder(path: string | Buffer): Promise<void> {
  const root = await openFolder(path);
  try {
    let failure: unknown;
    for (let pass = 0; pass < PASSES; pass += 1) {
      failure = undefined;
      const attempt = (work: (name: Buffer) => Promise<void>) => (name: Buffer) =>
        work(name).catch((error: unknown) => {
          if (!isGone(error)) failure ??= error;
        });
      let folders: Buffer[] = [];
      const emptied: Buffer[] = [];
      const first = attempt(async (name) => {
        if (await isFolder(root.entry(name))) folders.push(name);
      });
      await forEachName(await readdir(root.path, 'buffer'), first);
      while (folders.length > 0) {
        const below: Buffer[] = [];
        const empty = attempt(async (name) => {
          const folder = await openFolder(root.entry(name));
          const take = attempt(async (inner) => {
            if (await isFolder(folder.entry(inner))) below.push(await moveUp(folder.entry(inner), root));
          });
          try {
            await forEachName(await readdir(folder.path, 'buffer'), take);
          } finally {
            await folder.close();
          }
          emptied.push(name);
        });
        await forEachName(folders, empty);
        folders = below;
      }
      await forEachName(
        emptied,
        attempt((name) => rmdir(root.entry(name))),
      );
      if (failure === undefined) return;
    }
    throw failure;
  } finally {
    await root.close();
  }
}

/** Removes a folder with all that is in it, or a file, or a link. A missing one is no error. */
export async function removeTree(path: string | Buffer): Promise<void> {
  try {
    if (!(await isFolder(path))) return;
    await emptyFolder(path);
    await rmdir(path);
  } catch (error) {
    if (!isGone(error)) throw error;
  }
}

/** Removes a file or a link. @returns true if it is a folder, which stays */
async function isFolder(path: string | Buffer): Promise<boolean> {
  try {
    await unlink(path);
    return false;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // Linux answers EISDIR for a folder, macOS EPERM.
    if (code === 'EISDIR' || (code === 'EPERM' && (await lstat(path)).isDirectory())) return true;
    throw error;
  }
}

async function moveUp(path: Buffer, root: Folder): Promise<Buffer> {
  const name = Buffer.from(`.removed-${randomUUID()}`);
  // Moving a folder writes to it, so its owner needs all rights first.
  await (await openFolder(path)).close();
  await rename(path, root.entry(name));
  return name;
}

function isGone(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT';
}
