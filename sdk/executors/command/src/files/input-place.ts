/** Decides where a path that the user names lies among the other inputs. */
import { lstat, realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isWithin } from '@reelhost/daemon/internal';

/** A path that the user has named, with its `..` resolved. */
export interface WrittenPath {
  /** It leads to the same entry, and keeps each link that no `..` has left. */
  readonly written: string;
  /** The linked folders that a `..` has left, and the folders above them. */
  readonly left: readonly string[];
}

/** A `..` leads to the parent of a link's target, as it does for the kernel. @param path absolute */
export async function withoutDots(path: string): Promise<WrittenPath> {
  const left: string[] = [];
  let written = '/';
  for (const name of path.split('/')) {
    if (name === '..' && (await lstat(written)).isSymbolicLink()) {
      for (let at = written; at !== '/'; at = dirname(at)) left.push(at);
      written = await realpath(written);
    }
    written = join(written, name);
  }
  return { written, left };
}

/**
 * A link keeps its own name and place, because that is how the other inputs refer to it. Two kinds of links are
 * resolved: those that a `..` leaves, and those that are only another way to the working directory.
 * @param written from {@link withoutDots}
 * @param cwd a real path
 * @param resolved what any path of the job has `left`, so `link/a` finds `link/../b` as `../b`
 */
export async function placeOf(written: string, cwd: string, resolved: ReadonlySet<string>): Promise<string> {
  let shared = written;
  while (shared !== '/' && !resolved.has(shared)) shared = dirname(shared);
  const place = shared === '/' ? written : join(await realpath(shared), written.slice(shared.length));
  for (let above = place; !isWithin(cwd, above) && !isWithin(place, cwd); above = dirname(above)) {
    const real = await realpath(above);
    if (isWithin(cwd, real)) return join(real, place.slice(above.length));
  }
  return place;
}

/** The innermost folder that holds all these places, each under its own name. */
export function commonFolder(places: readonly string[]): string {
  let common = dirname(places[0] ?? '/');
  for (const place of places) while (!isWithin(dirname(place), common)) common = dirname(common);
  return common;
}
