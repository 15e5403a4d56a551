/**
 * Detects the end of the npm process above an `up` that npx has started. `up` must then stop by itself, because npm
 * passes no signal on to the programs that it runs.
 */
import { hasProcessEnded, type ProcessIdentity, readProcess } from '@reelhost/daemon/platform/processes';

const POLL_MS = 2_000;

/** Calls `onGone` once when npm has ended. Returns a function that ends the watch. */
export function watchNpm(onGone: () => void): () => void {
  const npm = process.env['npm_command'] === undefined ? null : npmAbove(process.ppid);
  if (npm === null) return () => undefined;
  const timer = setInterval(() => {
    if (!hasProcessEnded(npm.pid, npm.mark)) return;
    clearInterval(timer);
    onGone();
  }, POLL_MS);
  return () => clearInterval(timer);
}

/** Finds the nearest npm ancestor by its process name, which npm sets to its command line. A shell may be between. */
function npmAbove(pid: number): ProcessIdentity | null {
  const found = readProcess(pid);
  if (found === null || pid <= 1) return null;
  return found.name.startsWith('npm') ? found : npmAbove(found.parent);
}
