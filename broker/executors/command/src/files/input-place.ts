/** Decides where each input lies relative to the job's other inputs. The copies on a runner get the same layout. */
import { lstat, realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';

/** A path that the user has named, with its `..` resolved. */
export interface WrittenPath {
  /** A path to the same entry without `..`. Its links stay unresolved, except where the user wrote `link/..`. */
  readonly written: string;
  /** Each link that the user's path leaves through `..`, as in `link/..`, and all the folders above that link. */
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
 * Returns the absolute path that determines where an input lies relative to the job's other inputs. Links in the path
 * normally stay unresolved, because the other inputs refer to this one by the link's name. Only two kinds of links are
 * resolved: a link that is followed by `..`, and a link to the working directory or to a folder above it.
 * @param written the result of {@link withoutDots}
 * @param cwd a real path
 * @param resolved the `WrittenPath.left` of all the job's paths. If a job names `link/a` and `link/../b`, `link` is
 *   resolved in both, so that `a` can refer to `b` as `../b`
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
