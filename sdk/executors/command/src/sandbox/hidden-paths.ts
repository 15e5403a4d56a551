/** After a failure, finds the paths that the program has mentioned, and that exist on the host but not in its sandbox. */
import { isKernelPath, isWithin, type runScript } from '@reelhost/daemon/internal';
import type { Layout } from './layout.js';
import { routeOf } from './route.js';

const MAX_CANDIDATES = 20;
const MAX_SHOWN = 5;
const WITHIN_MS = 2_000;
const ABSOLUTE_PATH = /(?<![\w./:])\/[\w.@+~-][\w./@+~-]{0,500}(?<![./])/g;
/** A stranger may have chosen the paths, so a shell touches them first: they may be on a mount that hangs. */
const TOUCH = 'for path do [ -e "$path" ]; done; :';

/**
 * The result is for the host's log only: it would tell a sender which files exist. Never rejects.
 * @param copy the folder with the inputs of a job from a fleet, all of which the program sees
 */
export async function hiddenPathsIn(
  text: string,
  layout: Layout,
  run: typeof runScript,
  copy?: string,
): Promise<string[]> {
  const mentioned = [...new Set(text.match(ABSOLUTE_PATH))]
    .filter((path) => !isKernelPath(path) && !(copy !== undefined && isWithin(path, copy)))
    .slice(-MAX_CANDIDATES);
  if (mentioned.length === 0) return [];
  const touched = await run(TOUCH, mentioned, AbortSignal.timeout(WITHIN_MS)).catch(() => undefined);
  if (touched === undefined) return [];
  const scaffold = layout.scaffoldIn('/');
  const hidden: string[] = [];
  for (const path of mentioned) {
    const real = (await routeOf(path))?.real;
    if (real !== undefined && layout.mountOf(real)?.kind !== 'shown' && !scaffold.has(real)) hidden.push(path);
  }
  return hidden.slice(0, MAX_SHOWN);
}
