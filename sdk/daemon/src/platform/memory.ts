/** How much memory this host offers, and how much its processes use. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { ps } from './ps.js';

const KIB = 1_024;

/** Physical memory, or the limit of this process's container or service if that is lower. */
export function hostMemoryBytes(): number {
  // Without a limit Node returns 0, undefined or 2^64, depending on its version.
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
}

/**
 * The resident memory of these processes together. Linux leaves out mapped files, which are shared and can be dropped
 * at any time. ps(1) cannot tell them apart.
 */
export function processMemoryBytes(pids: readonly number[]): number {
  const sizes = process.platform === 'linux' ? pids.map(anonymousKib) : ps(['rss'], pids).map(([rss]) => Number(rss));
  return sizes.reduce((sum, size) => sum + size, 0) * KIB;
}

/** `statm` would count pages, whose size depends on the kernel. Emulated kernels may lack `RssAnon`. */
function anonymousKib(pid: number): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'latin1');
    return Number((/\nRssAnon:\s+(\d+)/.exec(status) ?? /\nVmRSS:\s+(\d+)/.exec(status))?.[1] ?? 0);
  } catch {
    return 0; // It has ended.
  }
}
