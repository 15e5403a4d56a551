/**
 * Keeps the entries of a folder readable although a writable stand-in covers it. They are mounted one by one. A file
 * that the program may make again is copied instead, because nothing can replace a mount.
 */
import type { Dirent, Stats } from 'node:fs';
import { constants, copyFile, lstat, opendir, readlink, unlink, utimes } from 'node:fs/promises';
import { entryAt } from '../files/output-moves.js';
import { type JobView, openExactly, pathOf } from './job-view.js';

/** Each takes a descriptor and a mount. */
export const MAX_COVERED_ENTRIES = 500;
/** Further files are read-only. */
const MAX_COPIED_BYTES = 16 * 1024 ** 2;
/** What SQLite, DuckDB and LMDB add to the name of a database that is open. */
const DATABASE_LOG = /(?:-wal|-shm|-journal|\.wal|-lock)$/;

export interface Cover {
  /** The real path of the covered folder. */
  readonly folder: string;
  /** Leads to the stand-in. */
  readonly from: string;
}

/** The copies as they were made, by path. */
export type Copies = ReadonlyMap<string, Stats>;

/** Undefined if the folder has too many entries, of which it then reads only the first. */
export async function entriesToCover(folder: string): Promise<Dirent[] | undefined> {
  const entries: Dirent[] = [];
  for await (const entry of await opendir(folder, { bufferSize: MAX_COVERED_ENTRIES }))
    if (!entry.name.startsWith('.reelhost-') && entries.push(entry) > MAX_COVERED_ENTRIES) return undefined;
  return entries;
}

/** @param out what the name of an output begins with */
export async function showEntries(
  view: JobView,
  { folder, from }: Cover,
  entries: readonly Dirent[],
  out: string,
): Promise<Copies> {
  const copies = new Map<string, Stats>();
  const databases = databaseFilesIn(entries);
  let room = MAX_COPIED_BYTES;
  for (const entry of entries) {
    const [path, to] = [`${folder}/${entry.name}`, `${from}/${entry.name}`];
    // A mask stays a mask, and the input stays read-only.
    if (view.layout.mountOf(path)?.path === path) continue;
    const mayBeOutput = entry.name.startsWith(out) && !databases.has(entry.name);
    const copy = mayBeOutput ? await copyWithin(room, path, to).catch(() => undefined) : undefined;
    if (copy !== undefined) {
      copies.set(to, copy);
      room -= copy.size;
    } else if (entry.isSymbolicLink())
      view.layout.lead({ links: [{ path, target: await readlink(path) }], detours: [] });
    else await view.show(path, false).catch(() => undefined);
  }
  return copies;
}

/** Leaves the copies that the program has written to, which are outputs. Call it when the program is gone. */
export async function removeUnchanged(copies: Copies): Promise<void> {
  for (const [path, { ino, ctimeMs, mtimeMs }] of copies) {
    const now = await entryAt(path);
    if (now?.ino === ino && now.ctimeMs === ctimeMs && now.mtimeMs === mtimeMs) await unlink(path);
  }
}

/** Even a query changes these files, so their copies would replace a database that is in use. */
function databaseFilesIn(entries: readonly Dirent[]): Set<string> {
  const logs = entries.filter(({ name }) => DATABASE_LOG.test(name));
  return new Set(logs.flatMap(({ name }) => [name, name.replace(DATABASE_LOG, '')]));
}

/** Undefined unless `path` is a regular file that fits. */
async function copyWithin(maxBytes: number, path: string, to: string): Promise<Stats | undefined> {
  const file = await openExactly(path, true);
  if (file === undefined) return undefined;
  try {
    const { size, atime, mtime } = await file.stat();
    if (size > maxBytes) return undefined;
    await copyFile(pathOf(file), to, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
    // Some file systems keep no times.
    await utimes(to, atime, mtime).catch(() => undefined);
    return await lstat(to);
  } finally {
    await file.close();
  }
}
