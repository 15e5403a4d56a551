/** Measures how much memory this host offers, and how much its processes use. */
import { readdirSync, readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { readProcess } from './processes.js';
import { ps } from './ps.js';
import { isInVfork } from './vfork.js';

const KIB = 1_024;

/** Physical memory, or the limit of this process's container or service if that is lower. */
export function hostMemoryBytes(): number {
  // Without a limit Node returns 0, undefined or 2^64, depending on its version.
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
}

/**
 * The memory that processes use. Mapped files on a disk are left out, because the kernel can drop their pages at any
 * time.
 */
export interface MemoryUse {
  /** Anonymous memory, also in swap. */
  readonly privateBytes: number;
  /** Shared mappings, and mapped files of a tmpfs. */
  readonly sharedBytes: number;
}

/**
 * An upper bound for the total memory of these processes, in which a shared page counts once for each process. Mapped
 * files are left out on Linux, but included elsewhere, because ps(1) does not report them separately.
 */
export function processMemoryBytes(pids: readonly number[]): number {
  if (process.platform !== 'linux') return ps(['rss'], pids).reduce((sum, [rss]) => sum + Number(rss), 0) * KIB;
  return pids.map(residentUse).reduce((sum, use) => sum + use.privateBytes + use.sharedBytes, 0);
}

/**
 * Measures the memory of these processes, and divides each shared page among the processes that have it. This is slow,
 * because the kernel visits every page. A child of vfork shows its parent's memory as its own, so if the parent is
 * among `pids`, only the child's excess counts. All `newPids` are treated as such children, because most children of
 * vfork are too short-lived to be recognised.
 */
export function proportionalMemory(pids: readonly number[], newPids: ReadonlySet<number>): MemoryUse {
  if (process.platform !== 'linux') return { privateBytes: processMemoryBytes(pids), sharedBytes: 0 };
  // Find the parents before measuring, because a child may be gone right after it was measured.
  const lenders = new Map(pids.map((pid) => [pid, lenderOf(pid, newPids)]));
  const shown = new Map(pids.map((pid) => [pid, proportionalUse(pid)]));
  const uses = [...shown].map(([pid, use]) => beyond(use, shown.get(lenders.get(pid) ?? 0)));
  return {
    privateBytes: uses.reduce((sum, use) => sum + use.privateBytes, 0),
    sharedBytes: uses.reduce((sum, use) => sum + use.sharedBytes, 0),
  };
}

/** Returns the process's parent, if the process may be showing that parent's memory as its own. */
function lenderOf(pid: number, newPids: ReadonlySet<number>): number | undefined {
  const parent = readProcess(pid)?.parent;
  return parent !== undefined && (newPids.has(pid) || isInVfork(pid, parent)) ? parent : undefined;
}

function beyond(use: MemoryUse, other: MemoryUse | undefined): MemoryUse {
  return {
    privateBytes: Math.max(0, use.privateBytes - (other?.privateBytes ?? 0)),
    sharedBytes: Math.max(0, use.sharedBytes - (other?.sharedBytes ?? 0)),
  };
}

/**
 * Returns a process's memory, with shared pages counted in full. It reads /proc/PID/status, because `statm` counts
 * pages, whose size depends on the kernel. `VmRSS` is the fallback for emulated kernels that lack `RssAnon`.
 */
function residentUse(pid: number): MemoryUse {
  const bytesOf = statusOf(pid);
  return {
    privateBytes: (bytesOf('RssAnon') ?? bytesOf('VmRSS') ?? 0) + (bytesOf('VmSwap') ?? 0),
    sharedBytes: bytesOf('RssShmem') ?? 0,
  };
}

/**
 * Reads the sizes in a process's `status` file. If its main thread has ended, that file shows no memory, so the file of
 * another thread is read.
 */
function statusOf(pid: number): ReturnType<typeof sizesIn> {
  const first = sizesIn(`/proc/${pid}/status`);
  if (first('VmRSS') !== undefined) return first;
  try {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const bytesOf = sizesIn(`/proc/${pid}/task/${thread}/status`);
      if (bytesOf('VmRSS') !== undefined) return bytesOf;
    }
  } catch {
    // The process has ended.
  }
  return first;
}

/**
 * Returns a process's memory, with each shared page divided among the processes that have it. It falls back to
 * {@link residentUse} if the process has made `smaps_rollup` unreadable, or if a kernel before 5.3 lacks its fields.
 */
function proportionalUse(pid: number): MemoryUse {
  const bytesOf = sizesIn(`/proc/${pid}/smaps_rollup`);
  const anonymous = bytesOf('Pss_Anon');
  if (anonymous === undefined) return residentUse(pid);
  return { privateBytes: anonymous + (bytesOf('SwapPss') ?? 0), sharedBytes: bytesOf('Pss_Shmem') ?? 0 };
}

/**
 * Reads a file with lines such as `RssAnon: 12 kB`, and returns a function that gives a field's size in bytes. For a
 * process that has ended, all fields are undefined.
 */
function sizesIn(file: string): (field: string) => number | undefined {
  let text = '';
  try {
    text = readFileSync(file, 'latin1');
  } catch {
    // An unreadable file counts as one without fields.
  }
  return (field) => {
    const label = `\n${field}:`;
    const at = text.indexOf(label);
    return at < 0 ? undefined : Number.parseInt(text.slice(at + label.length), 10) * KIB;
  };
}
