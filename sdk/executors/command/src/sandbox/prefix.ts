/**
 * Decides which folders beside a `bin` belong to its program. People also keep a `bin` on a data disk, where `share`
 * and `library` hold their documents, so a name alone never shows such a folder.
 */
import { readdir } from 'node:fs/promises';
import { basename, parse } from 'node:path';
import { isWithin } from '@reelhost/daemon/internal';
import { type Route, routeOf, routesOf } from './route.js';

const LIBRARIES = /^lib(?:32|64|x32|exec|s|.+\.so[.\d]*)?$/;
/**
 * Parts of a prefix that need no marker. Without `etc/fonts`, conda's fontconfig picks other fonts. The rest of `etc`
 * may hold keys.
 */
const COMMON_PARTS = ['bin', 'pyvenv.cfg', 'fonts', 'etc/fonts'];
/** Each of these parts is shown if the prefix has one of its marker paths, which only an installer creates. */
const MARKED_PARTS = {
  share: ['pyvenv.cfg', 'conda-meta', 'lib/pkgconfig', 'lib64/pkgconfig', 'share/man/man1'],
  conf: ['lib/jvm.cfg'],
  jre: ['jre/lib/rt.jar'],
};

/** What was found in the prefix's `bin`. An `interpreter` is named by a `#!` line. */
export interface PrefixProgram {
  readonly name: string;
  readonly kind: 'link' | 'script' | 'binary' | 'interpreter';
}

/**
 * Returns the parts of a prefix to show. It shows neither the home nor `~/.local/share`, which holds keyrings and mail.
 * `/usr` is shown anyway.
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
