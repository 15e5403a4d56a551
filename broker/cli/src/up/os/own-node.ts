/** The Node that starts the host's own parts. */
import { existsSync } from 'node:fs';

/** An upgrade may remove Node's file while executors are on standby. Linux can still run it through this process. */
export function ownNode(): string {
  const running = `/proc/${process.pid}/exe`;
  return existsSync(process.execPath) || !existsSync(running) ? process.execPath : running;
}
