/** After a failure, finds the paths that the program has mentioned, and that exist on the host but not in its sandbox. */
import { isKernelPath, isWithin, type runScript } from '@reelhost/daemon/internal';
import { installationOf } from './installation.js';
import type { Layout } from './layout.js';
import { outermost, routeOf } from './route.js';

const MAX_CANDIDATES = 20;
const MAX_SHOWN = 8;
const WITHIN_MS = 2_000;
const ABSOLUTE_PATH = /(?<![\w./:])\/[\w.@+~-][\w./@+~-]{0,500}(?<![./])/g;
/** How shells and `env` name a program that they cannot start, also if only its interpreter is missing. */
const UNSTARTED =
  /(?<![\w./@+-])[\w./@+-]{1,500}(?=['’]?: (?:(?:command )?not found|cannot execute|bad interpreter|No such))/g;
/** A stranger may have chosen the paths, so a shell touches them first: they may be on a mount that hangs. */
const TOUCH = 'search=$1; shift; for path do [ -e "$path" ]; PATH=$search command -v -- "$path"; done; :';

export interface Surroundings {
  readonly layout: Layout;
  /** The value of `PATH`. */
  readonly path: string;
  /** Without links. */
  readonly home: string;
  /** The folder with the inputs of a job from a fleet, all of which the program sees. */
  readonly copy: string | undefined;
}

/** The result is for the host's log only: it would tell a sender which files exist. Never rejects. */
export async function hiddenPathsIn(text: string, around: Surroundings, run: typeof runScript): Promise<string[]> {
  const { layout, copy } = around;
  const matches = (pattern: RegExp): string[] =>
    [...new Set(text.match(pattern))]
      .filter((path) => !isKernelPath(path) && !(copy !== undefined && isWithin(path, copy)))
      .slice(-MAX_CANDIDATES);
  const [programs, mentioned] = [matches(UNSTARTED), matches(ABSOLUTE_PATH)];
  if (programs.length + mentioned.length === 0) return [];
  const words = [around.path, ...programs, ...mentioned];
  if ((await run(TOUCH, words, AbortSignal.timeout(WITHIN_MS)).catch(() => undefined)) === undefined) return [];
  const scaffold = layout.scaffoldIn('/');
  const hidden: string[] = [];
  for (const program of programs) {
    const installation = await installationOf(program, around.path, around.home).catch(() => undefined);
    hidden.push(...(installation?.needs ?? []).filter((path) => !layout.has(path)));
  }
  for (const path of mentioned) {
    const real = (await routeOf(path))?.real;
    if (real !== undefined && layout.mountOf(real)?.kind !== 'shown' && !scaffold.has(real)) hidden.push(path);
  }
  return outermost(hidden).slice(0, MAX_SHOWN);
}
