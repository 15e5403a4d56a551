/**
 * Watches what a command writes. Walking the workspace is slow and asking for the disk's free space is not, so the walk
 * runs when the disk has lost more than the quota has left, and now and then, because others may free space meanwhile.
 * A loss that the walk cannot explain is somebody else's, or lies in files that the command has deleted and keeps open.
 * Space that a project hides on purpose, as in deleted files that are only mapped, counts against the reserve alone.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Disk, Usage } from './agent/protocol.js';

/** A command can exceed a limit by what the disk takes in this time. */
const LOOK_MS = 100;
const WALK_MS = 2_000;
/** Looking for deleted files starts a process in the command's container, so a smaller loss is not worth it. */
const UNEXPLAINED_BYTES = 256 * 1024 ** 2;

/** The ways to look at a workspace. */
export interface Gauges {
  disk(): Promise<Disk>;
  measure(): Promise<Usage>;
  deletedBytes(): Promise<number>;
}

/** Which limit is exceeded: that of the session, or the free space that the engine's disk keeps. */
export type Breach = 'quota' | 'reserve';

export function breachOf({ freeBytes, freeFiles, diskBytes }: Usage): Breach | undefined {
  if (freeBytes < 0 || freeFiles < 0) return 'quota';
  return diskBytes < 0 ? 'reserve' : undefined;
}

/** Resolves at the first breach, or with undefined after `over`. `usage` is that before the command. */
export async function watchDisk(gauges: Gauges, before: Usage, over: AbortSignal): Promise<Breach | undefined> {
  let usage = before;
  let walkedAt = performance.now();
  let deletedBytes = 0;
  let leftBytes = usage.freeBytes;
  // This sum stays the same while only the visible files of this workspace change.
  let level = usage.diskBytes + usage.usedBytes;
  while (await sleep(LOOK_MS, true, { signal: over }).catch(() => false)) {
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
