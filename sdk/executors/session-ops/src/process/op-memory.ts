import { resourceBounds } from './resource-watch.js';

/**
 * By default, one op may use the whole memory limit that all ops share, up to this size. The usual half of the memory
 * is too little for a 4K encode on a small host.
 */
const SMALL_HOST_OP_BYTES = 4 * 1024 ** 3;

/** Returns the default of `--op-memory-bytes`. */
export function defaultOpMemoryBytes(): number {
  const { memoryBytes, allMemoryBytes } = resourceBounds();
  return Math.max(memoryBytes, Math.min(allMemoryBytes, SMALL_HOST_OP_BYTES));
}
