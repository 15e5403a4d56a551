/**
 * Watches how much a command writes. Measuring the workspace needs a slow walk of all its files, so the watch polls the
 * disk's free space, which is fast. It walks when free space has dropped by more than the remaining quota. It also
 * walks periodically, because other programs may free space and so hide that drop.
 *
 * If free space drops by more than the workspace grows, the cause is another program, or files that the command has
 * deleted but keeps open. Such files count towards the quota. Files that a project hides on purpose, such as deleted
 * files that are only memory-mapped, do not: only the disk's reserve of free space limits them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Disk, Usage } from './agent/protocol.js';

/** How often free space is polled. A command can exceed a limit by what it writes in this time. */
const POLL_MS = 100;
const WALK_MS = 2_000;
/**
 * Deleted files are counted only if free space has dropped by this much more than the workspace has grown, because
 * counting them starts a process in the container.
 */
const UNEXPLAINED_BYTES = 256 * 1024 ** 2;

/** The measurements that the watch can take of a workspace. */
export interface Gauges {
  disk(): Promise<Disk>;
  measure(): Promise<Usage>;
  deletedBytes(): Promise<number>;
}

/** A limit violation: the session's quota, or the reserve of free space on the engine's disk. */
export type Breach = 'quota' | 'reserve';

export function breachOf({ freeBytes, freeFiles, diskBytes }: Usage): Breach | undefined {
  if (freeBytes < 0 || freeFiles < 0) return 'quota';
  return diskBytes < 0 ? 'reserve' : undefined;
}

/** Resolves with the first violated limit, or with undefined when `over` aborts. `before` is the usage at the start. */
export async function watchDisk(gauges: Gauges, before: Usage, over: AbortSignal): Promise<Breach | undefined> {
  let usage = before;
  let walkedAt = performance.now();
  let deletedBytes = 0;
  let leftBytes = usage.freeBytes;
  // Free disk space plus the workspace's size. It drops only when something other than the workspace's visible files
  // takes space.
  let level = usage.diskBytes + usage.usedBytes;
  while (await sleep(POLL_MS, true, { signal: over }).catch(() => false)) {
    const { diskBytes, diskFiles } = await gauges.disk();
    const mayBeOver = usage.diskBytes - diskBytes > leftBytes || usage.diskFiles - diskFiles > usage.freeFiles;
    if (diskBytes >= 0 && !mayBeOver && performance.now() - walkedAt < WALK_MS) continue;
    usage = await gauges.measure();
    walkedAt = performance.now();
    const breach = breachOf(usage);
    if (breach !== undefined) return breach;
    const now = usage.diskBytes + usage.usedBytes;
    level = Math.max(level, now);
    if (level - now > Math.max(UNEXPLAINED_BYTES, usage.freeBytes - deletedBytes)) {
      deletedBytes = await gauges.deletedBytes();
      if (deletedBytes > usage.freeBytes) return 'quota';
      level = now;
    }
    leftBytes = Math.min(usage.freeBytes, Math.max(UNEXPLAINED_BYTES, usage.freeBytes - deletedBytes) - (level - now));
  }
  return undefined;
}
