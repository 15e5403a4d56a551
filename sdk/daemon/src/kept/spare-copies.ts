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
import { inBatches } from './in-batches.js';

interface Spare {
  /** The path below the kept folder. */
  readonly path: ByteName;
  readonly stem: string;
  readonly madeAt: number;
  /** Its size in whole blocks, once a limit has needed it. */
  bytes?: number;
}

const GIB = 2 ** 30;
/** The state directory holds this many bytes of spare copies, and a disk that is only somewhat short keeps as many. */
export const NEWEST_BYTES: number = GIB;
/** Under this much free space, any spare copy goes. */
const MIN_FREE_BYTES = GIB;
const RESERVE_MARGIN_BYTES = GIB / 4;
const BLOCK_BYTES = 4_096;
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

/**
 * Removes the spare copies that are 30 days old. Before a job, it also removes the oldest while the disk is short, but
 * the newest 1 GiB of them only while less than 1 GiB is free.
 * @param reserveBytes for the state directory, the free space under which its host takes no work
 */
export async function sweepSpares(
  parent: string,
  { isBeforeJob = true, now = Date.now(), reserveBytes = 0 } = {},
): Promise<void> {
  if ((await lstat(keptFolderIn(parent)).catch(() => undefined)) === undefined) return;
  const known = await sparesIn(parent);
  for (const spare of known.values()) if (now - spare.madeAt >= MAX_AGE_MS) await remove(parent, known, spare);
  const space = isBeforeJob ? await diskSpace(parent).catch(() => undefined) : undefined;
  if (!space?.totalBytes) return;
  const urgentBytes = Math.max(MIN_FREE_BYTES, reserveBytes + RESERVE_MARGIN_BYTES) - space.freeBytes;
  const wantedBytes = Math.max(urgentBytes, missingBytesOf(space));
  if (wantedBytes <= 0) return;
  // Count the removed bytes instead of measuring again, because Btrfs and XFS free them late.
  let missingBytes = urgentBytes - (await freeUp(parent, await beyondNewest(parent), wantedBytes));
  missingBytes -= await freeUp(parent, [...known.values()], missingBytes);
  if (missingBytes <= 0) return;
  listings.delete(parent);
  await freeUp(parent, [...(await sparesIn(parent)).values()], missingBytes);
}

/** Removes all but the newest 1 GiB of spare copies. @param fresh count as the newest, whatever their time */
export async function capSpares(parent: string, fresh: readonly ByteName[]): Promise<void> {
  await freeUp(parent, await beyondNewest(parent, new Set(fresh)), Number.POSITIVE_INFINITY);
}

/** Removes all spare copies. Call it when a job has filled the disk, which may not look short once that job has failed. */
export async function removeSpares(parent: string): Promise<void> {
  if ((await lstat(`${keptFolderIn(parent)}/spare`).catch(() => undefined)) === undefined) return;
  listings.delete(parent);
  await freeUp(parent, [...(await sparesIn(parent)).values()], Number.POSITIVE_INFINITY);
}

/** The bytes that a disk lacks. It is short under 1 GiB, or under both 10 % and 50 GiB. */
export function missingBytesOf({ freeBytes, totalBytes }: Record<'freeBytes' | 'totalBytes', number>): number {
  return totalBytes === 0 ? 0 : Math.max(MIN_FREE_BYTES, Math.min(totalBytes / 10, 50 * GIB)) - freeBytes;
}

/** Returns the spare copies that do not fit into 1 GiB beside the newer ones that do. */
async function beyondNewest(parent: string, fresh: ReadonlySet<ByteName> = new Set()): Promise<Spare[]> {
  const spares = [...(await sparesIn(parent)).values()];
  const unmeasured = spares.filter(({ bytes }) => bytes === undefined);
  await inBatches(unmeasured, async (spare) => {
    const stats = await lstat(pathBelow(keptFolderIn(parent), spare.path)).catch(() => undefined);
    spare.bytes = stats === undefined ? 0 : Math.ceil(Math.max(stats.size, 1) / BLOCK_BYTES) * BLOCK_BYTES;
  });
  let leftBytes = NEWEST_BYTES;
  if (spares.reduce((sum, { bytes = 0 }) => sum + bytes, 0) <= leftBytes) return [];
  spares.sort((a, b) => Number(fresh.has(b.path)) - Number(fresh.has(a.path)) || oldestFirst(b, a));
  return spares.filter(({ bytes = 0 }) => {
    if (bytes > leftBytes) return true;
    leftBytes -= bytes;
    return false;
  });
}

/** Removes the oldest of `candidates` until it has freed `bytes`. @returns the bytes that it has freed */
async function freeUp(parent: string, candidates: Spare[], bytes: number): Promise<number> {
  if (bytes <= 0) return 0;
  const spares = await sparesIn(parent);
  let freedBytes = 0;
  for (const spare of candidates.sort(oldestFirst)) {
    if (freedBytes >= bytes) break;
    freedBytes += await remove(parent, spares, spare);
  }
  return freedBytes;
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
