/** Batches work whose cost grows with the number of components, so that many simultaneous changes share one run. */
import { setImmediate as nextTurn } from 'node:timers/promises';

/** Calls within one turn of the event loop share one run of `work`, which begins after the last of them. */
export function oncePerTurn<T>(work: () => T | Promise<T>): () => Promise<T> {
  let next: Promise<T> | undefined;
  return () => {
    next ??= nextTurn().then(() => {
      next = undefined;
      return work();
    });
    return next;
  };
}
