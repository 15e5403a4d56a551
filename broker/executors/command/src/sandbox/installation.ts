/**
 * Finds the files that a program needs to start, by following `PATH`, each link and each `#!` line. If one of these
 * files lies in a folder `PREFIX/bin`, the program also needs the programs, libraries and data in `PREFIX`. This makes
 * venvs, conda and nvm work in the sandbox.
 */
import { access, constants, open } from 'node:fs/promises';
import { basename, dirname, isAbsolute } from 'node:path';
import { partsOf } from './prefix.js';
import { type Route, routeOf } from './route.js';

const HEAD_BYTES = 4_096;
/** Package formats that cannot run in the sandbox, because their launchers need a daemon or a sandbox of their own. */
const PACKAGES = {
  Snap: { path: /^(?:\/var\/lib\/snapd)?\/snap\/|^\/usr\/bin\/snap$/, script: /^[ \t]*exec \/snap\/bin\//m },
  Flatpak: { path: /\/flatpak\/exports\/bin\/|^\/usr\/bin\/flatpak$/, script: /^[ \t]*exec (?:\S*\/)?flatpak run /m },
};

export interface Installation {
  /** The files and folders that must be visible in the sandbox. Empty if the program was not found. */
  readonly routes: readonly Route[];
  /**
   * The paths that the task's owner must make readable in the sandbox if this program is started by another program.
   */
  readonly needs: readonly string[];
  /** Set if the program cannot run in a sandbox because of how it is packaged. */
  readonly packaging: string | undefined;
}

/** @param path the value of `PATH` @param home the real path of the home folder */
export async function installationOf(program: string, path: string, home: string): Promise<Installation> {
  const routes: Route[] = [];
  const needs: string[] = [];
  let packaging: string | undefined;
  // The loop also visits the interpreters that it adds to this set.
  const programs = new Set([program]);
  for (const name of programs) {
    const route = await find(name, path);
    if (route === undefined) continue;
    routes.push(route);
    const paths = [...route.links.map((link) => link.path), route.real];
    needs.push(...paths);
    const script = await scriptIn(route.real);
    packaging ??= packagingOf(paths, script);
    for (const interpreter of interpretersOf(script)) programs.add(interpreter);
    const fileKind = name !== program ? 'interpreter' : script === '' ? 'binary' : 'script';
    for (const filePath of paths) {
      const folder = dirname(filePath);
      if (basename(folder) !== 'bin') continue;
      const prefix = dirname(folder);
      const kind = filePath === route.real ? fileKind : 'link';
      const parts = await partsOf(prefix, { name: basename(filePath), kind }, home);
      routes.push(...parts);
      const isVenv = parts.some(({ real }) => real === `${prefix}/pyvenv.cfg`);
      if (isVenv) needs.push(prefix);
      else if (kind !== 'link') needs.push(...parts.map(({ real }) => real));
      // Add the venv's Python too, because a `#!` line may not name it. If the venv's path is long or has a space, pip
      // writes its launchers as shell scripts that start Python.
      if (isVenv) programs.add(`${folder}/python`);
    }
  }
  return { routes, needs, packaging };
}

/**
 * Finds a program. It skips relative folders in `PATH`, so that a submitter's directory never decides what is visible
 * in the sandbox.
 */
async function find(program: string, path: string): Promise<Route | undefined> {
  const candidates = program.includes('/') ? [program] : path.split(':').map((folder) => `${folder || '.'}/${program}`);
  for (const candidate of candidates.filter((each) => isAbsolute(each))) {
    const isRunnable = await access(candidate, constants.X_OK).then(
      () => true,
      () => false,
    );
    // Accept a program that is named by its path even if it is not executable, so that it is mounted and its start
    // fails with "permission denied" instead of "not found".
    const route = isRunnable || candidate === program ? await routeOf(candidate) : undefined;
    if (route?.stats.isFile()) return route;
  }
  return undefined;
}

/** Returns the beginning of the file if it is a script, and otherwise an empty string. */
async function scriptIn(file: string): Promise<string> {
  const handle = await open(file, 'r').catch(() => undefined);
  if (handle === undefined) return '';
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
    return buffer.toString('latin1', 0, 2) === '#!' ? buffer.toString('utf8', 0, bytesRead) : '';
  } finally {
    await handle.close();
  }
}

function packagingOf(paths: readonly string[], script: string): string | undefined {
  return Object.entries(PACKAGES).find(
    ([, signs]) => paths.some((path) => signs.path.test(path)) || signs.script.test(script),
  )?.[0];
}

/** Lists a script's interpreters. `#!/usr/bin/env -S A=1 python3 -u` has two: `env` and `python3`. */
function interpretersOf(script: string): string[] {
  const [interpreter, ...words] = /^#!(.*)/.exec(script)?.[1]?.trim().split(/\s+/) ?? [];
  if (interpreter === undefined) return [];
  if (basename(interpreter) !== 'env') return [interpreter];
  const program = words.find((word, at) => !/^-|=/.test(word) && !/^-[uC]$/.test(words[at - 1] ?? ''));
  return program === undefined ? [interpreter] : [interpreter, program];
}
