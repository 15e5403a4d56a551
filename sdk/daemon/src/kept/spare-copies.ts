/**
 * Removes the spare copies that are too old, too many or in the way. It touches only the subfolder `spare` of a kept
 * folder, and there only files whose names have a copy's ending. It follows no link and never throws.
 *
 * The ending is the time of the copy in UTC, as in `a.txt.~20270105093000~`. The file's own times cannot tell its age:
 * it keeps the original's modification time, and FAT stores no other.
 */
import { lstat, readdir, rmdir, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { keptFolderIn, makeKeptFolder } from '../fs/kept-folder.js';
import { diskSpace } from '../platform/disk-space.js';
import { type ByteName, pathBelow } from './byte-paths.js';

interface Spare {
  /** The path below the kept folder. */
  readonly path: ByteName;
  readonly stem: string;
  readonly madeAt: number;
}

const GIB = 2 ** 30;
const MAX_AGE_MS = 30 * 86_400_000;
const MAX_PER_NAME = 10;
/** How long one listing serves, so that a job does not cost more among many copies. */
const LISTING_MS = 60_000;
export const ENDING = /\.~(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)~$/;

/** This process's listings by the parent of the kept folder. They include the copies that it has made since. */
const listings = new Map<string, { readonly listedAt: number; readonly spares: Promise<Map<string, Spare>> }>();

export function endingOf(madeAt: number): string {
  return `.~${new Date(madeAt).toISOString().slice(0, 19).replace(/\D/g, '')}~`;
}

/** Adds a new spare copy to this process's listing, or removes one that was dropped. */
export async function noteSpare(parent: string, path: ByteName, exists: boolean): Promise<void> {
  const spares = await listings.get(parent)?.spares;
  const spare = spareOf(path);
  if (exists && spare !== undefined) spares?.set(path, spare);
  else spares?.delete(path);
}

/** Removes the spare copies of the same names as `copies` that have ten newer ones. `copies` themselves stay. */
export async function limitSpares(parent: string, copies: readonly ByteName[]): Promise<void> {
  const byStem = new Map<string | undefined, Spare[]>(copies.map((path) => [spareOf(path)?.stem, []]));
  if (!copies.some((path) => path.startsWith('spare/'))) return;
  const spares = await sparesIn(parent);
  const fresh = new Set(copies);
  // After the clock was set back, a new copy is not the one with the latest time.
  for (const spare of spares.values()) if (!fresh.has(spare.path)) byStem.get(spare.stem)?.push(spare);
  for (const older of byStem.values())
    for (const spare of older.sort(oldestFirst).slice(0, 1 - MAX_PER_NAME)) await remove(parent, spares, spare);
}

/** Removes the spare copies that are 30 days old. Before a job, it also removes the oldest while the disk is short. */
export async function sweepSpares(parent: string, { isBeforeJob = true, now = Date.now() } = {}): Promise<void> {
  if ((await lstat(`${keptFolderIn(parent)}/spare`).catch(() => undefined)) === undefined) return;
  const known = await sparesIn(parent);
  for (const spare of known.values()) if (now - spare.madeAt >= MAX_AGE_MS) await remove(parent, known, spare);
  if (!isBeforeJob) return;
  // Count the removed bytes instead of measuring again, because Btrfs and XFS free them late.
  const missingBytes = await freeUp(parent, known, await shortageOf(parent));
  if (missingBytes <= 0) return;
  listings.delete(parent);
  await freeUp(parent, await sparesIn(parent), missingBytes);
}

/** Removes all spare copies. Call it when a job has filled the disk, which may not look short once that job has failed. */
export async function removeSpares(parent: string): Promise<void> {
  if ((await lstat(`${keptFolderIn(parent)}/spare`).catch(() => undefined)) === undefined) return;
  listings.delete(parent);
  await freeUp(parent, await sparesIn(parent), Number.POSITIVE_INFINITY);
}

/** The bytes that a disk lacks. It is short under 1 GiB, or under both 10 % and 50 GiB. */
export function missingBytesOf({ freeBytes, totalBytes }: Record<'freeBytes' | 'totalBytes', number>): number {
  return totalBytes === 0 ? 0 : Math.max(GIB, Math.min(totalBytes / 10, 50 * GIB)) - freeBytes;
}

function shortageOf(parent: string): Promise<number> {
  return diskSpace(parent).then(missingBytesOf, () => 0);
}

/** @returns the bytes that are still missing */
async function freeUp(parent: string, spares: Map<string, Spare>, bytes: number): Promise<number> {
  let missingBytes = bytes;
  for (const spare of bytes > 0 ? [...spares.values()].sort(oldestFirst) : []) {
    if (missingBytes <= 0) break;
    missingBytes -= await remove(parent, spares, spare);
  }
  return missingBytes;
}

/** Removes a copy, and the folders that this leaves empty. @returns the bytes that it frees */
async function remove(parent: string, spares: Map<string, Spare>, { path }: Spare): Promise<number> {
  spares.delete(path);
  const kept = keptFolderIn(parent);
  let freedBytes = 0;
  try {
    const { size, nlink } = await lstat(pathBelow(kept, path));
    await unlink(pathBelow(kept, path));
    freedBytes = nlink > 1 ? 0 : size;
    for (let at = dirname(path); at !== 'spare'; at = dirname(at)) await rmdir(pathBelow(kept, at as ByteName));
  } catch {
    // Somebody else has removed the copy, or its folder holds others.
  }
  return freedBytes;
}

function sparesIn(parent: string): Promise<Map<string, Spare>> {
  const now = performance.now();
  for (const [key, { listedAt }] of listings) if (now - listedAt > LISTING_MS) listings.delete(key);
  const listing = listings.get(parent) ?? { listedAt: now, spares: list(parent).catch(() => new Map()) };
  listings.set(parent, listing);
  return listing.spares;
}

async function list(parent: string): Promise<Map<string, Spare>> {
  const kept = makeKeptFolder(parent);
  const spares = new Map<string, Spare>();
  const folders = (await lstat(`${kept}/spare`)).isDirectory() ? ['spare' as ByteName] : [];
  // The loop also visits the folders that it adds.
  for (const folder of folders) {
    const entries = readdir(pathBelow(kept, folder), { encoding: 'buffer', withFileTypes: true });
    for (const entry of await entries.catch(() => [])) {
      const path = `${folder}/${entry.name.toString('latin1')}` as ByteName;
      const spare = spareOf(path);
      if (entry.isDirectory()) folders.push(path);
      else if (spare !== undefined) spares.set(path, spare);
    }
  }
  return spares;
}

function spareOf(path: ByteName): Spare | undefined {
  const ending = ENDING.exec(path);
  if (ending === null || !path.startsWith('spare/')) return undefined;
  const madeAt = Date.parse(ending[0].replace(ENDING, '$1-$2-$3T$4:$5:$6Z'));
  return Number.isNaN(madeAt) ? undefined : { path, stem: path.slice(0, ending.index), madeAt };
}

function oldestFirst(a: Spare, b: Spare): number {
  return a.madeAt - b.madeAt;
}
