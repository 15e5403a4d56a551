/** Decides where a path that the user names lies among the other inputs. */
import { realpath } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { isWithin } from '@reelhost/daemon/internal';

/** The folders through which these absolute paths lead before a `..`. */
export function foldersBeforeDots(paths: readonly string[]): Set<string> {
  const folders = new Set<string>();
  for (const names of paths.map((path) => path.split('/')).filter((each) => each.includes('..'))) {
    const last = resolve('/', names.slice(0, names.indexOf('..')).join('/'));
    for (let at = last; at !== '/'; at = dirname(at)) folders.add(at);
  }
  return folders;
}

/**
 * A link keeps its own name and place, because that is how the other inputs refer to it. Two kinds of links are
 * resolved: those before a `..`, as the kernel does, and those that are only another way to the working directory.
 * @param path absolute
 * @param cwd a real path
 * @param resolved from {@link foldersBeforeDots}. All paths resolve these, so `link/a` finds `link/../b` as `../b`
 */
export async function placeOf(path: string, cwd: string, resolved: ReadonlySet<string>): Promise<string> {
  const names = path.split('/');
  const afterDots = names.lastIndexOf('..') + 1;
  const start = afterDots === 0 ? '/' : await realpath(names.slice(0, afterDots).join('/'));
  const written = resolve(start, `./${names.slice(afterDots).join('/')}`);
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
