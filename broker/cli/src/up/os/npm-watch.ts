/**
 * npm passes no signal on to the programs it runs. So an `up` started with npx watches the npm process above it, and
 * stops when npm has ended.
 */
import { hasProcessEnded, type ProcessIdentity, readProcess } from '@reelhost/daemon/processes';

const LOOK_EVERY_MS = 2_000;

/** Calls `onGone` once when npm has ended. Returns a function that ends the watch. */
export function watchNpm(onGone: () => void): () => void {
  const npm = process.env['npm_command'] === undefined ? null : npmAbove(process.ppid);
  if (npm === null) return () => undefined;
  const timer = setInterval(() => {
    if (!hasProcessEnded(npm.pid, npm.mark)) return;
    clearInterval(timer);
    onGone();
  }, LOOK_EVERY_MS);
  return () => clearInterval(timer);
}

/** npm names its process after its command line; a shell may stand between. */
function npmAbove(pid: number): ProcessIdentity | null {
  const found = readProcess(pid);
  if (found === null || pid <= 1) return null;
  return found.name.startsWith('npm') ? found : npmAbove(found.parent);
}
