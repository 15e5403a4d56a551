/** Decides the position of a named input relative to the job's other inputs. */
import { lstat, realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isWithin } from '@reelhost/daemon/internal';

/** A path that the user has named, with its `..` resolved. */
export interface WrittenPath {
  /** A path to the same entry without `..`. It keeps every link, except those that a `..` stepped out of. */
  readonly written: string;
  /** The linked folders that a `..` stepped out of, and their parent folders. */
  readonly left: readonly string[];
}

/**
 * Resolves each `..` in an absolute path. As in the kernel, a `..` after a link leads to the parent of its target.
 * @param path an absolute path
 */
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
 * Returns the absolute path that determines an input's position among the others. A link keeps its own name and
 * position, because that is how the other inputs refer to it. Two kinds of links are resolved: those that a `..` steps
 * out of, and those that are only another way to the working directory.
 * @param written the result of {@link withoutDots}
 * @param cwd a real path
 * @param resolved the `left` folders of all the job's paths, so that `link/a` finds `link/../b` as `../b`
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

/** Returns the innermost folder that is a proper ancestor of all these paths. */
export function commonFolder(places: readonly string[]): string {
  let common = dirname(places[0] ?? '/');
  for (const place of places) while (!isWithin(dirname(place), common)) common = dirname(common);
  return common;
}
