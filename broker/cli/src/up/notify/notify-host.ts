/** Declares what the modules of `[notify]` need from their host. */
import type { UpLog } from '../../client/state-dir/host-log.js';

export interface NotifyHost {
  readonly socket: string;
  readonly stateDir: string;
  readonly log: UpLog;
  readonly isStopping: () => boolean;
}

/**
 * Runs `store`, and only logs a failure: a full disk must not silence the notifications, which may be about the disk.
 */
export function tryToStore({ log }: NotifyHost, store: () => void): void {
  try {
    store();
  } catch (error) {
    log('warn', 'notify.failed', { reason: `cannot store what was announced: ${(error as Error).message}` });
  }
}
