/**
 * Opens and walks folders whose content a hostile program made: nested 3,000 levels deep, closed to their owner,
 * named with bytes that are not UTF-8, or swapped for a link at the worst moment.
 *
 * On Linux each folder is opened once, never through a link, and its entries are reached through that handle. So no
 * swap leads outside, and no path gets too long. Elsewhere paths are used, and a process that swaps folders at the
 * right moment is not noticed.
 */
import { constants, existsSync, lstatSync, opendirSync, type Stats } from 'node:fs';
import { chmod, type FileHandle, lstat, open, opendir } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { throwIfDiskError } from './disk-errors.js';

/** Linux's flag that opens a folder without the right to read it. Node has no constant for it. */
const O_PATH = 0o10000000;
const HAS_HANDLE_PATHS = process.platform === 'linux' && existsSync('/proc/self/fd');
const AT_ONCE = 32;
/** How long synchronous calls may keep other work waiting. */
const SLICE_MS = 5;

export interface Folder {
  /** Returns a path to the folder's entry `name`. The path is valid while the folder is open. */
  entry(name: Buffer): Buffer;
  readonly path: Buffer;
  close(): Promise<void>;
}

/** Opens a folder and gives the owner all rights to it. @throws ENOTDIR or ELOOP when it is a link or a file */
export async function openFolder(path: string | Buffer): Promise<Folder> {
  let handle: FileHandle | undefined;
  let real = typeof path === 'string' ? Buffer.from(path) : path;
  if (HAS_HANDLE_PATHS) {
    handle = await open(path, O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    real = Buffer.from(`/proc/self/fd/${handle.fd}`);
  }
  try {
    const stats = await (handle?.stat() ?? lstat(path));
    if (!stats.isDirectory()) throw Object.assign(new Error(`ENOTDIR: not a folder, '${path}'`), { code: 'ENOTDIR' });
    // Ignore a failed `chmod`, as on another user's folder. If the folder is unreadable, the later read reports that.
    if ((stats.mode & 0o700) !== 0o700) await chmod(real, (stats.mode & 0o7777) | 0o700).catch(() => undefined);
  } catch (error) {
    await handle?.close();
    throw error;
  }
  const prefix = Buffer.concat([real, Buffer.from('/')]);
  return { path: real, entry: (name) => Buffer.concat([prefix, name]), close: async () => handle?.close() };
}

/**
 * Calls `work` with each name, in concurrent batches of {@link AT_ONCE}.
 * @throws the first error, but only after the running calls have ended, because the caller then closes their folder
 */
export async function forEachName(
  names: AsyncIterable<Buffer> | Iterable<Buffer>,
  work: (name: Buffer) => Promise<void>,
): Promise<void> {
  let batch: Promise<void>[] = [];
  const errors: unknown[] = [];
  try {
    for await (const name of names) {
      // A call may fail while the next name is read, and a rejection without a handler would end the process.
      batch.push(work(name).catch((error: unknown) => void errors.push(error)));
      if (batch.length < AT_ONCE) continue;
      await Promise.all(batch);
      if (errors.length > 0) break;
      batch = [];
    }
  } finally {
    await Promise.all(batch);
  }
  if (errors.length > 0) throw errors[0];
}

/** The type of `opendir` does not know that names can be buffers. */
const AS_BUFFERS = { encoding: 'buffer' as BufferEncoding };

/** Calls `work` with each entry that is still there. It ends at the first name for which `mayGoOn` returns false. */
type FolderReader = (
  folder: Folder,
  mayGoOn: () => boolean,
  work: (name: Buffer, at: Buffer, stats: Stats) => Promise<void> | void,
) => Promise<void>;

const readInPool: FolderReader = async (folder, mayGoOn, work) => {
  async function* names(): AsyncGenerator<Buffer> {
    for await (const { name } of await opendir(folder.path, AS_BUFFERS)) {
      if (!mayGoOn()) return;
      yield name as unknown as Buffer;
    }
  }
  await forEachName(names(), async (name) => {
    const at = folder.entry(name);
    const stats = await lstat(at).catch(throwIfDiskError);
    if (stats !== undefined) await work(name, at, stats);
  });
};

const readInSlices: FolderReader = async (folder, mayGoOn, work) => {
  const entries = opendirSync(folder.path, AS_BUFFERS);
  try {
    let sliceEndsAt = performance.now() + SLICE_MS;
    for (let entry = entries.readSync(); entry !== null && mayGoOn(); entry = entries.readSync()) {
      const name = entry.name as unknown as Buffer;
      const at = folder.entry(name);
      const stats = statsIfAny(at);
      if (stats !== undefined) await work(name, at, stats);
      if (performance.now() < sliceEndsAt) continue;
      await nextTurn();
      sliceEndsAt = performance.now() + SLICE_MS;
    }
  } finally {
    entries.closeSync();
  }
};

function statsIfAny(path: Buffer): Stats | undefined {
  try {
    return lstatSync(path);
  } catch {
    return undefined;
  }
}

export interface TreeEntry {
  /** The path relative to the root. It is decoded as latin1, so that names which are not UTF-8 lose no bytes. */
  readonly path: string;
  /** The path to use in file system calls. It is valid only while the entry is being visited. */
  readonly at: Buffer;
  readonly stats: Stats;
}

/** The limits at which a walk ends early, so that a hostile tree cannot prolong it. */
export interface TreeBounds {
  readonly entries: number;
  readonly depth: number;
}

/**
 * Visits every entry below `root`, including folders. It follows no link, and skips entries that vanish meanwhile.
 * @returns the bound that ended the walk, or undefined if every entry was visited
 * @throws a disk error, because ignoring it could skip an entry that exists
 */
export function walkTree(
  root: string,
  bounds: TreeBounds,
  visit: (entry: TreeEntry) => Promise<void> | void,
): Promise<keyof TreeBounds | undefined> {
  return walkWith(readInPool, root, bounds, visit);
}

/**
 * Like `walkTree`, for a folder in the host's own state, where no call hangs as it may on a user's mount. It reads with
 * synchronous calls, because a trip through the thread pool costs several times as much, and visits one entry at a time.
 */
export const walkOwnTree: typeof walkTree = (root, bounds, visit) => walkWith(readInSlices, root, bounds, visit);

async function walkWith(
  read: FolderReader,
  ...[root, bounds, visit]: Parameters<typeof walkTree>
): ReturnType<typeof walkTree> {
  let seen = 0;
  let broken: keyof TreeBounds | undefined;
  const mayGoOn = (): boolean => {
    seen += 1;
    if (seen > bounds.entries) broken = 'entries';
    return seen <= bounds.entries;
  };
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
      await read(folder, mayGoOn, (name, at, stats) => {
        if (stats.isDirectory()) folders.push(name);
        return visit({ path: above + name.toString('latin1'), at, stats });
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

export function isGone(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT';
}
