/** After a failure, finds the paths that the program has mentioned, and that exist on the host but not in its sandbox. */

import type { runScript } from '@reelhost/daemon/platform/fixed-script';
import { isKernelPath, isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { installationOf } from './installation.js';
import type { Layout } from './layout.js';
import { outermost, routeOf } from './route.js';

const MAX_CANDIDATES = 20;
const MAX_SHOWN = 8;
const WITHIN_MS = 2_000;
const ABSOLUTE_PATH = /(?<![\w./:])\/[\w.@+~-][\w./@+~-]{0,500}(?<![./])/g;
/**
 * Matches the program's name in a message by which a shell or `env` says that it cannot start that program. The cause
 * may also be a missing interpreter.
 */
const UNSTARTED =
  /(?<![\w./@+-])[\w./@+-]{1,500}(?=['’]?: (?:(?:command )?not found|cannot execute|bad interpreter|No such))/g;
/**
 * A shell script that accesses the paths before this process does, so that a hung mount blocks only the script. A
 * remote sender may have chosen a path on such a mount.
 */
const TOUCH = 'search=$1; shift; for path do [ -e "$path" ]; PATH=$search command -v -- "$path"; done; :';

export interface SearchContext {
  readonly layout: Layout;
  /** The value of `PATH`. */
  readonly path: string;
  /** The real path of the home folder. */
  readonly home: string;
  /** The folder with the inputs of a job from a fleet. Paths in it are skipped, because the sandbox hides none. */
  readonly copy: string | undefined;
}

/**
 * Lists the paths in `text` that the sandbox hides. Put them only in the host's log, because they reveal which files
 * exist. Never rejects.
 */
export async function hiddenPathsIn(text: string, context: SearchContext, run: typeof runScript): Promise<string[]> {
  const { layout, copy } = context;
  const matches = (pattern: RegExp): string[] =>
    [...new Set(text.match(pattern))]
      .filter((path) => !isKernelPath(path) && !(copy !== undefined && isWithin(path, copy)))
      .slice(-MAX_CANDIDATES);
  const [programs, mentioned] = [matches(UNSTARTED), matches(ABSOLUTE_PATH)];
  if (programs.length + mentioned.length === 0) return [];
  const words = [context.path, ...programs, ...mentioned];
  if ((await run(TOUCH, words, AbortSignal.timeout(WITHIN_MS)).catch(() => undefined)) === undefined) return [];
  const scaffold = layout.scaffoldIn('/');
  const hidden: string[] = [];
  for (const program of programs) {
    const installation = await installationOf(program, context.path, context.home).catch(() => undefined);
    hidden.push(...(installation?.needs ?? []).filter((path) => !layout.has(path)));
  }
  for (const path of mentioned) {
    const real = (await routeOf(path))?.real;
    if (real !== undefined && layout.mountOf(real)?.kind !== 'shown' && !scaffold.has(real)) hidden.push(path);
  }
  return outermost(hidden).slice(0, MAX_SHOWN);
}
