/** Finds the Node executable that starts the host's own components. */
import { existsSync } from 'node:fs';

/**
 * Returns Node's path. If an upgrade has removed that file, Linux can still run it through this process's /proc entry.
 */
export function ownNode(): string {
  const running = `/proc/${process.pid}/exe`;
  return existsSync(process.execPath) || !existsSync(running) ? process.execPath : running;
}
