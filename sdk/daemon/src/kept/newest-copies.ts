/** Finds an existing copy of a file, so that a folder that is refilled every night has each result kept once. */
import { readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { keptFolderIn } from '../fs/kept-folder.js';
import { type ByteName, pathBelow } from './byte-paths.js';
import { copyStemOf, type Original } from './kept-copies.js';
import { ENDING } from './spare-copies.js';

/** The newest copy of each stem in one folder. */
type Newest = ReadonlyMap<string, ByteName>;

/** The listing of a folder with more names serves later jobs too. A copy that it misses is only made once more. */
const LARGE_FOLDER = 1_000;
const LISTING_MS = 60_000;

const largeListings = new Map<string, { readonly listedAt: number; readonly newest: Newest }>();

/** Returns a function for one job, which finds the newest copy of a name and kind. That copy may have been removed. */
export function newestCopyIn(parent: string): (file: Original) => Promise<ByteName | undefined> {
  for (const [key, { listedAt }] of largeListings)
    if (performance.now() - listedAt > LISTING_MS) largeListings.delete(key);
  const listings = new Map<string, Promise<Newest>>();
  return async ({ name, kind }) => {
    const stem = copyStemOf(`${kind}/${name}` as ByteName);
    const listing = listings.get(dirname(stem)) ?? list(keptFolderIn(parent), dirname(stem) as ByteName);
    listings.set(dirname(stem), listing);
    return (await listing).get(stem);
  };
}

async function list(kept: string, folder: ByteName): Promise<Newest> {
  const key = `${kept}/${folder}`;
  const recent = largeListings.get(key);
  if (recent !== undefined) return recent.newest;
  const names = await readdir(pathBelow(kept, folder), 'latin1').catch(() => []);
  const copies = names.filter((name) => ENDING.test(name)).map((name) => `${folder}/${name}` as ByteName);
  const newest = new Map(copies.sort().map((copy) => [copy.replace(ENDING, ''), copy]));
  if (names.length > LARGE_FOLDER) largeListings.set(key, { listedAt: performance.now(), newest });
  return newest;
}
