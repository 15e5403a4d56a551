/**
 * Finds the files that a watched task may overwrite: those in and under the names `{out}` and `{out}.*`, and under the
 * names that continue `{out}` with neither a letter nor a digit, unless those are another input's. Names are compared
 * without regard to case, as some file systems do. A link with such a name stands for its target, because the task writes
 * through it. A link within a folder is not followed.
 */
import { type BigIntStats, constants } from 'node:fs';
import { access, lstat, readdir, realpath } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isBackup } from '../fs/backups.js';
import { type ByteName, byteName, pathBelow } from './byte-paths.js';
import { inBatches } from './in-batches.js';
import { ignoring } from './kept-copies.js';

export interface ResultPlace {
  /** The parent of the kept folder: the watch's output folder, unless its user cannot write there. */
  readonly folder: string;
  /** `{out}`, relative to `folder`. */
  readonly name: string;
  /** The last names of the other inputs' `{out}` that begin like this one, each as {@link keyOf} returns it. */
  readonly others: readonly string[];
}

/** A regular file or a link. */
export interface Result {
  /** The path below the output folder. */
  readonly name: ByteName;
  readonly stats: BigIntStats;
  /** Whether it is `{out}` or `{out}.*`, or lies in such a folder. */
  readonly isMain: boolean;
  /** Whether it is the target of a link, or lies in such a folder. */
  readonly isLinked: boolean;
  /** The real path of the file, if `name` is a link that stands for it. */
  readonly through?: Buffer | undefined;
}

interface Listing {
  readonly entries: readonly (readonly [key: string, name: string])[];
  readonly expiresAt: number;
  /** Each `{out}` whose job has begun or ended since the listing. */
  readonly served: Set<string>;
}

/** A folder with more entries is not listed for every job. */
const LARGE_FOLDER = 1_000;
/** The listing of a large folder serves for this many times as long as it took, and at most for the time below. */
const LISTING_FACTOR = 20;
const MAX_LISTING_MS = 10_000;
const LETTER_OR_DIGIT = /^[\p{L}\p{M}\p{N}]/u;
const isAbsent = ignoring('ENOENT', 'ENOTDIR');
const isOutOfReach = ignoring('ENOENT', 'ENOTDIR', 'EACCES');

const listings = new Map<string, Listing>();

/** Normalises an `{out}` for comparison, because some file systems ignore case and Unicode normalisation. */
export function keyOf(out: string): string {
  return out.normalize('NFC').toLowerCase();
}

/**
 * Lists the results. In a large folder, it may miss a name that has appeared in the last moments, but never one that an
 * earlier job for this `{out}` has made. Call it once before a job, and once after it.
 * @returns the results, and whether the folder was listed just now
 * @throws the error of the file system
 */
export async function findResults(
  { folder, name, others }: ResultPlace,
  when: 'before' | 'after',
): Promise<{ results: Result[]; isFresh: boolean }> {
  const [within, out] = [join(folder, dirname(name)), keyOf(basename(name))];
  for (const [key, { expiresAt }] of listings) if (performance.now() >= expiresAt) listings.delete(key);
  const recent = listings.get(within);
  const listing = recent === undefined || (when === 'before' && recent.served.has(out)) ? await list(within) : recent;
  listing.served.add(out);
  const results: Result[] = [];
  for (const [key, entry] of listing.entries) {
    if (!continues(key, out) || isBackup(entry)) continue;
    const isMain = `${key}.`.startsWith(`${out}.`);
    if (!isMain && others.some((other) => continues(key, other))) continue;
    const path = byteName(join(dirname(name), entry));
    const target = await targetOf(pathBelow(folder, path));
    for (const result of await resultsAt(folder, path, target))
      results.push({ ...result, isMain, isLinked: target !== undefined });
  }
  return { results, isFresh: listing !== recent };
}

/** Returns the real path of a link's target, and undefined for any other file and for a link that leads nowhere. */
export async function targetOf(path: Buffer): Promise<Buffer | undefined> {
  const stats = await lstat(path).catch(() => undefined);
  return stats?.isSymbolicLink() === true ? realpath(path, 'buffer').catch(() => undefined) : undefined;
}

/** Whether this user may neither read nor write a file or folder, so that a task cannot overwrite it in place. */
export async function isClosed(path: Buffer): Promise<boolean> {
  for (const mode of [constants.R_OK, constants.W_OK]) {
    const error = await access(path, mode).catch((cause: NodeJS.ErrnoException) => cause);
    if (error?.code !== 'EACCES') return false;
  }
  return true;
}

function continues(key: string, out: string): boolean {
  return key.startsWith(out) && !LETTER_OR_DIGIT.test(key.slice(out.length));
}

async function list(folder: string): Promise<Listing> {
  const startedAt = performance.now();
  const entries = ((await readdir(folder).catch(isAbsent)) ?? []).map((name) => [keyOf(name), name] as const);
  const servesMs = Math.min(MAX_LISTING_MS, LISTING_FACTOR * (performance.now() - startedAt));
  const listing = { entries, expiresAt: startedAt + servesMs, served: new Set<string>() };
  if (entries.length > LARGE_FOLDER) listings.set(folder, listing);
  else listings.delete(folder);
  return listing;
}

/** Sockets and pipes are left out, because they hold no data. */
async function resultsAt(
  folder: string,
  name: ByteName,
  through?: Buffer,
): Promise<Omit<Result, 'isMain' | 'isLinked'>[]> {
  const path = pathBelow(folder, name);
  const stats = await lstat(through ?? path, { bigint: true }).catch(isOutOfReach);
  if (stats?.isFile() === true || stats?.isSymbolicLink() === true) return [{ name, stats, through }];
  if (stats?.isDirectory() !== true || (await isClosed(path))) return [];
  const names = ((await readdir(path, 'latin1').catch(isAbsent)) ?? []).filter(
    (inner) => !inner.startsWith('.reelhost-'),
  );
  return (await inBatches(names, (inner) => resultsAt(folder, `${name}/${inner}` as ByteName))).flat();
}
