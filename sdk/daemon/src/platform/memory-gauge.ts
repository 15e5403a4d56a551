/**
 * Measures the memory of one process tree. `poll` gets a cheap upper bound, which counts a shared page once for each
 * process, and so can only show that the tree is within a limit. Proving a limit violation needs the exact measurement
 * of `confirm`, which is slow for a large tree.
 */
import { processMemoryBytes, proportionalMemory } from './memory.js';

/** An exact measurement is reused for this multiple of its own duration, so that measuring takes little CPU time. */
const REUSE_FACTOR = 10;
/**
 * The longest reuse of an exact measurement. The cheap upper bound cannot reveal all growth: writing to a page that is
 * shared after a fork takes memory without changing that bound.
 */
const MAX_REUSE_MS = 2_000;

export class MemoryGauge {
  /** An upper bound for the tree's memory at the last poll, in bytes. */
  atMost = 0;
  #members: readonly number[] = [];
  /** The processes that were new in the tree at the last poll. */
  #newPids: ReadonlySet<number> = new Set();
  #exact: { readonly bytes: number; readonly atMost: number; readonly until: number } | undefined;

  /** @param fileBytes returns the size of the tree's files that are stored in memory, such as those in /dev/shm */
  constructor(private readonly fileBytes: () => number = () => 0) {}

  poll(members: readonly number[]): void {
    const known = new Set(this.#members);
    this.#newPids = new Set(members.filter((pid) => !known.has(pid)));
    this.#members = members;
    this.atMost = processMemoryBytes(members) + this.fileBytes();
  }

  /** The tree's memory in bytes. A figure above `limitBytes` is always measured anew; a lower one may be an estimate. */
  confirm(limitBytes: number): number {
    const startedAt = performance.now();
    if (this.#exact !== undefined && startedAt < this.#exact.until) {
      const estimate = this.#exact.bytes + Math.max(0, this.atMost - this.#exact.atMost);
      if (estimate <= limitBytes) return estimate;
    }
    const { privateBytes, sharedBytes } = proportionalMemory(this.#members, this.#newPids);
    // Take the larger of shared memory and file size, not their sum, because a mapped file of /dev/shm counts in both.
    const bytes = privateBytes + Math.max(sharedBytes, this.fileBytes());
    const now = performance.now();
    this.#exact = { bytes, atMost: this.atMost, until: now + Math.min(MAX_REUSE_MS, (now - startedAt) * REUSE_FACTOR) };
    return bytes;
  }
}

/** Returns the text that follows "NAME needed" in a message about a memory limit. */
export function describeExcess(usedBytes: number, limitBytes: number): string {
  const inGib = (bytes: number): string => `${Number((bytes / 1024 ** 3).toPrecision(3))} GiB`;
  return `${inGib(usedBytes)} of memory, but the limit is ${inGib(limitBytes)}`;
}
