/**
 * Decides which folders of an installation prefix (the parent of a program's `bin` folder) the sandbox shows. A folder
 * such as `share` or `library` is never shown just because of its name: people also keep a `bin` on a data disk, where
 * those folders hold their documents.
 */
import { readdir } from 'node:fs/promises';
import { basename, parse } from 'node:path';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { type Route, routeOf, routesOf } from './route.js';

const LIBRARIES = /^lib(?:32|64|x32|exec|s|.+\.so[.\d]*)?$/;
/**
 * The paths of an installation prefix that are shown even without an installer's files (see MARKED_PARTS). Conda's
 * fontconfig would pick other fonts without `etc/fonts`. The rest of `etc` is left out, because it may hold keys.
 */
const COMMON_PARTS = ['bin', 'pyvenv.cfg', 'fonts', 'etc/fonts'];
/**
 * Each of these folders is shown if the installation prefix contains one of the paths listed for it, which only an
 * installer creates. `partsOf` has further rules that show `share`.
 */
const MARKED_PARTS = {
  share: ['pyvenv.cfg', 'conda-meta', 'lib/pkgconfig', 'lib64/pkgconfig', 'share/man/man1'],
  conf: ['lib/jvm.cfg'],
  jre: ['jre/lib/rt.jar'],
};

/**
 * A program that was found in an installation's `bin` folder. Its kind is `interpreter` if a script's `#!` line names
 * it.
 */
export interface PrefixProgram {
  readonly name: string;
  readonly kind: 'link' | 'script' | 'binary' | 'interpreter';
}

/**
 * Returns the paths of the installation folder `prefix` that the sandbox must show. They never include the home folder
 * or `~/.local/share`, which holds keyrings and mail. It returns none for a prefix that is or contains the home
 * folder, or that lies in `/usr`, which is always shown.
 */
export async function partsOf(prefix: string, program: PrefixProgram, home: string): Promise<Route[]> {
  if (isWithin(home, prefix) || isWithin(prefix, '/usr')) return [];
  const personal = [home, (await routeOf(`${home}/.local/share`))?.real ?? home];
  const existing = async (names: readonly string[]): Promise<Route[]> => {
    const routes = await routesOf(names.map((name) => `${prefix}/${name}`));
    return routes.filter(({ real }) => !personal.some((folder) => isWithin(folder, real)));
  };
  const libraries = (await namesIn(prefix)).filter((name) => LIBRARIES.test(name));
  const parts = new Set([...COMMON_PARTS, ...libraries]);
  for (const [part, markerPaths] of Object.entries(MARKED_PARTS))
    if ((await existing(markerPaths)).length > 0) parts.add(part);
  if (isInstallation(prefix, program, libraries.length > 0)) parts.add('share');
  if (!parts.has('share') && (await existing(['share'])).length > 0)
    for (const name of await namesIn(`${prefix}/share`))
      if (name === 'fonts' || withoutVersion(name) === parse(program.name).name) parts.add(`share/${name}`);
  return existing([...parts]);
}

function isInstallation(prefix: string, { name, kind }: PrefixProgram, hasLibraries: boolean): boolean {
  if (isWithin(prefix, '/opt') || withoutVersion(basename(prefix)) === name) return true;
  return kind === 'interpreter' || (kind === 'binary' && hasLibraries);
}

function withoutVersion(name: string): string {
  return name.replace(/-v?\d.*/, '');
}

function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch(() => []);
}
