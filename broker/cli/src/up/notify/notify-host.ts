/** What the parts of `[notify]` need from their host. */
import type { UpLog } from '../../client/state-dir/host-log.js';

export interface NotifyHost {
  readonly socket: string;
  readonly stateDir: string;
  readonly log: UpLog;
  readonly isStopping: () => boolean;
}

/** Only logs a failure, because a full disk must not silence the notifications, which may be about just that. */
export function tryToStore({ log }: NotifyHost, store: () => void): void {
  try {
    store();
  } catch (error) {
    log('warn', 'notify.failed', { reason: `cannot store what was announced: ${(error as Error).message}` });
  }
}
