/** Wraps a client's own store for running work, so that its calls survive an outage of the bucket, as transfers do. */
import { OutageBudget } from '@reelhost/daemon/internal/network-limits';
import { sleep } from '../gateway/gateway-api.js';
import type { FileStore } from './file-store.js';

/**
 * Retries the calls that `openBucket` fails with `isAway`. The bucket does not retry that long itself, because that
 * would also delay a cancel, a cleanup and a gateway's start.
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
