/**
 * Watches how much a command writes. Walking the workspace is slow, whereas reading the disk's free space is fast. The
 * walk therefore runs when the disk has lost more space than the quota has left, and also periodically, because other
 * programs may free space meanwhile.
 *
 * Lost space that the walk cannot explain was used by another program, or by files that the command has deleted but
 * keeps open. Space that a project hides on purpose, as in deleted files that are only mapped, counts only against the
 * reserve.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Disk, Usage } from './agent/protocol.js';

/** How often free space is polled. A command can exceed a limit by what it writes in this time. */
const POLL_MS = 100;
const WALK_MS = 2_000;
/**
 * The smallest unexplained loss of space that justifies counting deleted files, which starts a process in the
 * container.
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
