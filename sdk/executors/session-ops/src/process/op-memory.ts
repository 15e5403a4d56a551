import { resourceBounds } from './resource-watch.js';

/**
 * Up to this size one op may use the whole shared limit, because half of a small host is too little for a 4K encode.
 */
const SMALL_HOST_OP_BYTES = 4 * 1024 ** 3;

/** Returns the default of `--op-memory-bytes`. */
export function defaultOpMemoryBytes(): number {
  const { memoryBytes, allMemoryBytes } = resourceBounds();
  return Math.max(memoryBytes, Math.min(allMemoryBytes, SMALL_HOST_OP_BYTES));
}
