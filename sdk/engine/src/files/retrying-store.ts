/** Wraps a store that the caller has supplied, so that its calls are retried during an outage, as transfers are. */
import { OutageBudget } from '@reelhost/daemon/net/network-limits';
import { sleep } from '../gateway/gateway-api.js';
import type { FileStore } from './file-store.js';

/**
 * Retries `list`, `move` and `remove` while they fail with `isAway`, by which a store from `openBucket` reports an
 * outage. That store does not retry so long itself, because it would then also delay a cancel, a cleanup and a
 * gateway's start.
 */
export function retryingStore(store: FileStore, signal: AbortSignal | undefined): FileStore {
  const repeated = async <T>(call: () => Promise<T>): Promise<T> => {
    const budget = new OutageBudget();
    for (;;) {
      const startedAt = performance.now();
      try {
        return await call();
      } catch (error) {
        const isAway = error instanceof Error && 'isAway' in error && error.isAway === true;
        const pauseMs = isAway ? budget.pauseAfter(performance.now() - startedAt) : undefined;
        if (pauseMs === undefined) throw error;
        await sleep(pauseMs, signal);
      }
    }
  };
  return {
    presign: (order) => store.presign(order),
    list: (...args) => repeated(() => store.list(...args)),
    move: (from, to) => repeated(() => store.move(from, to)),
    remove: (keys) => repeated(() => store.remove(keys)),
  };
}
