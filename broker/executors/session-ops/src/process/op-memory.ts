import { resourceBounds } from './resource-watch.js';

/**
 * The minimum for an op's default memory limit, unless the limit that all ops share is lower still. The usual default,
 * half of the host's memory, is too little for a 4K encode on a small host.
 */
const SMALL_HOST_OP_BYTES = 4 * 1024 ** 3;

/** Returns the default of `--op-memory-bytes`. */
export function defaultOpMemoryBytes(): number {
  const { memoryBytes, allMemoryBytes } = resourceBounds();
  return Math.max(memoryBytes, Math.min(allMemoryBytes, SMALL_HOST_OP_BYTES));
}
