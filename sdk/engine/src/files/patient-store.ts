/** A client's own store, for running work: its calls outlast a bucket that answers that it is away, as transfers do. */
import { OutageBudget } from '@reelhost/daemon/internal/network-limits';
import { sleep } from '../gateway/gateway-api.js';
import type { FileStore } from './file-store.js';

/**
 * Repeats the calls that `openBucket` fails with `isAway`. The bucket does not wait that long itself, because it would
 * also hold up a cancel, a cleanup and a gateway's start.
 */
export function patientStore(store: FileStore, signal: AbortSignal | undefined): FileStore {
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
