/**
 * Finds the user's fonts and fontconfig settings, without which a program would silently draw in another font. These
 * may link to or name any other path, even a folder of private documents. So the sandbox shows such a path only if its
 * name is that of a font file, a settings file or a font folder.
 */
import { readdir, readFile } from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import { grantProblem, type HostPlaces, isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { SYSTEM } from './profile.js';
import { type Route, routesOf } from './route.js';

/** Limits the font paths in a sandbox, because each takes a mount. */
const MAX_FONT_PATHS = 200;
const FONT_FILE = /\.(?:[ot]t[fc]|woff2?|pf[ab]|pcf|bdf|conf)$/i;
const FONT_FOLDER = /\bfonts?\b|\bfontconfig\b/i;
const NAMED_PATH = /<(?:dir|include)\b[^<>]*>([~/][^<]*)</g;

export interface UserFonts {
  readonly routes: Route[];
  /** Other paths that fontconfig would read, but that are not shown as fonts. */
  readonly others: string[];
}

/**
 * Accesses the paths from a shell, and resolves once their mounts have responded. A hung mount then blocks the shell
 * instead of this process.
 */
export type Touch = (paths: readonly string[]) => Promise<unknown>;

type Variables = Readonly<Record<string, string>>;

/** Lists the user's paths that fontconfig reads first. @param env the variables inside the sandbox */
export function fontPaths(env: Variables): string[] {
  const home = env['HOME'] || '.';
  return [
    ...['.fonts', '.fonts.conf', '.fonts.conf.d'].map((name) => `${home}/${name}`),
    `${env['XDG_DATA_HOME'] || `${home}/.local/share`}/fonts`,
    `${env['XDG_CONFIG_HOME'] || `${home}/.config`}/fontconfig`,
  ].filter((path) => isAbsolute(path));
}

export async function userFonts(env: Variables, places: HostPlaces, touch: Touch): Promise<UserFonts> {
  const mayShow = ({ real }: Route): boolean => grantProblem(real, places) === undefined;
  const routes = (await routesOf(fontPaths(env))).filter(mayShow);
  const others: string[] = [];
  // The loop also visits the routes that it adds.
  for (const { real, stats } of routes) {
    const leads = await (stats.isDirectory() ? leadsInFolder : leadsInFile)(real, env['HOME'] ?? '');
    if (leads.length > 0) await touch(leads.slice(0, MAX_FONT_PATHS));
    for (const route of await routesOf(leads.slice(0, MAX_FONT_PATHS))) {
      if ([...SYSTEM, ...routes.map((shown) => shown.real)].some((shown) => isWithin(route.real, shown))) continue;
      const isFont = (route.stats.isDirectory() ? FONT_FOLDER : FONT_FILE).test(route.real.replace(places.home, ''));
      if (isFont && mayShow(route) && routes.length < MAX_FONT_PATHS) routes.push(route);
      else others.push(route.real);
    }
  }
  return { routes, others };
}

/** Lists the links in a folder, and the paths that its settings files name. */
async function leadsInFolder(folder: string, home: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
  const leads = entries.map((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isSymbolicLink()) return [path];
    return (entry.isDirectory() ? leadsInFolder : leadsInFile)(path, home);
  });
  return (await Promise.all(leads)).flat();
}

async function leadsInFile(file: string, home: string): Promise<string[]> {
  if (!file.endsWith('.conf')) return [];
  const settings = (await readFile(file, 'utf8').catch(() => '')).replace(/<!--.*?(?:-->|$)/gs, '');
  return [...settings.matchAll(NAMED_PATH)].map(([, path = '']) => path.replace(/^~/, () => home));
}
