/**
 * Measures a session directory and watches it while a program writes to it.
 *
 * It enforces four limits: the disk space of the whole session, the number of its entries, the size of any single file,
 * and the disk space that must stay free for the host. A file counts as its length or its allocated blocks, whichever
 * is larger, so that neither sparse nor tiny files evade the quota. Folders count too, and a pinned source counts like
 * a copy.
 */
import { rm, rmdir } from 'node:fs/promises';
import { MAX_DEPTH, walkSession } from '@reelhost/daemon/cache/pins';
import { removeTree, type TreeEntry } from '@reelhost/daemon/fs/folder-tree';
import { walkOwnTree } from '@reelhost/daemon/fs/tree-walk';
import { probeWrite } from '@reelhost/daemon/fs/write-probe';
import { diskSpace, settleDisk } from '@reelhost/daemon/platform/disk-space';
import { TaskError } from '@reelhost/sdk';
import type { SourceCache } from '../cache/source-cache.js';

/** The bounds of one session. `fileBytes` is that of a single file. */
export interface SessionBounds {
  readonly totalBytes: number;
  /** True if `totalBytes` is not configurable, so that the error does not suggest raising `--session-quota-bytes`. */
  readonly isTotalFixed?: boolean;
  readonly fileBytes: number;
  readonly entries: number;
  /** The bytes of free disk space that are reserved for the host. */
  readonly hostReserveBytes: number;
  readonly cache?: SourceCache | undefined;
  /**
   * True if the folder belongs to the host's own state. `checkRunning` then uses synchronous calls, which would be
   * unsafe on a user's mount because it may hang.
   */
  readonly isOwnFolder?: boolean;
  /** Called before each periodic check, which is skipped if this returns false. */
  readonly mayExceedBounds?: (() => Promise<boolean>) | undefined;
}

/** What lies in a session directory. */
export interface DiskUsage {
  bytes: number;
  /** The part of `bytes` that lies beyond the ends of files, and that XFS may have preallocated. */
  preallocatedBytes: number;
  /** The length of the largest file. */
  largestBytes: number;
  /** Sizes of all files by path, see {@link TreeEntry}. A folder has 0. */
  readonly files: ReadonlyMap<string, number>;
  /** Set if the walk stopped early, because there were too many entries, or folders were nested too deep. */
  overflow: 'entries' | 'depth' | undefined;
}

export { MAX_DEPTH };
/** The shortest interval between two checks of a session while a program runs. */
export const WATCH_MS = 500;
/**
 * The fastest rates at which a program is assumed to write bytes and create entries. The next check is delayed by the
 * time that it would need at these rates to reach a limit, within WATCH_MS and MAX_WATCH_MS.
 */
const FASTEST = { bytesPerMs: 4 * 2 ** 20, entriesPerMs: 50 };
const MAX_WATCH_MS = 2_000;
/**
 * How many times to wait for the space of removed files to show as free. Btrfs needs two commits to free a file that
 * was being written.
 */
const MAX_SETTLES = 2;
/** XFS preallocates up to twice the length of a growing file, and frees the rest when the file is closed. */
const PREALLOCATION = { leastBytes: 64 * 1024, factor: 2 };

/** Walks the session directory. */
export async function measure(root: string, maxEntries: number, isOwnFolder = false): Promise<DiskUsage> {
  const files = new Map<string, number>();
  const usage: DiskUsage = { bytes: 0, preallocatedBytes: 0, largestBytes: 0, files, overflow: undefined };
  const count = ({ path, stats }: TreeEntry): void => {
    usage.bytes += Math.max(stats.isFile() ? stats.size : 0, (stats.blocks ?? 0) * 512);
    const size = stats.isDirectory() ? 0 : stats.size;
    const beyondBytes = (stats.blocks ?? 0) * 512 - size;
    if (beyondBytes >= PREALLOCATION.leastBytes)
      usage.preallocatedBytes += Math.min(beyondBytes, size * PREALLOCATION.factor);
    files.set(path, size);
    usage.largestBytes = Math.max(usage.largestBytes, size);
  };
  const bounds = { entries: maxEntries, depth: MAX_DEPTH };
  usage.overflow = await walkSession(root, bounds, count, '.', isOwnFolder ? walkOwnTree : undefined);
  return usage;
}

/**
 * Returns the disk space that is free beyond the host's reserve. The space that `cache` takes counts as free. If the
 * result would be less than `wantedBytes`, it first waits until the space of recently removed files shows as free.
 */
export async function hostRoom(
  root: string,
  hostReserveBytes: number,
  cache?: SourceCache,
  wantedBytes = 1,
): Promise<number> {
  for (let settled = 0; ; settled += 1) {
    const cachedBytes = (await cache?.folder.bytesOnDiskOf(root)) ?? 0;
    const roomBytes = (await diskSpace(root)).freeBytes + cachedBytes - hostReserveBytes;
    if (roomBytes >= wantedBytes || settled === MAX_SETTLES || !(await settleDisk(root))) return roomBytes;
  }
}

/** Whether a test write of 1 MiB into `root` fails because the disk is full, read-only or failing. */
export async function refusesWrites(root: string): Promise<boolean> {
  return (await probeWrite(root)) !== undefined;
}

/**
 * Returns the error for a session that exceeds a limit, or undefined. `before` holds the file sizes from before the
 * program started, because the limit on a file's size applies only to files that have grown since.
 */
export async function findBreach(
  root: string,
  bounds: SessionBounds,
  before: ReadonlyMap<string, number>,
): Promise<TaskError | undefined> {
  return breachOf(await measure(root, bounds.entries), bounds, before);
}

/**
 * Like {@link findBreach}, but for use while a program writes. It also checks the disk space that is reserved for the
 * host. Preallocated blocks count as free.
 * @returns the error for an exceeded limit, or the milliseconds until the next check
 */
export async function checkRunning(
  root: string,
  bounds: SessionBounds,
  before: ReadonlyMap<string, number>,
): Promise<TaskError | number> {
  const { isXfs, freeBytes } = await diskSpace(root);
  const usage = await measure(root, bounds.entries, bounds.isOwnFolder);
  const spareBytes = isXfs ? usage.preallocatedBytes : 0;
  const breach = breachOf({ ...usage, bytes: usage.bytes - spareBytes }, bounds, before);
  if (breach !== undefined) return breach;
  let roomBytes = await hostRoom(root, bounds.hostReserveBytes - spareBytes, bounds.cache);
  // Measure again before failing, because XFS may have preallocated more blocks since the first measurement.
  if (roomBytes < 0 && isXfs) roomBytes += (await measure(root, bounds.entries)).preallocatedBytes - spareBytes;
  if (roomBytes < 0) return hostDiskFull(bounds.hostReserveBytes);
  // Compute how soon the program could reach a limit. The source cache does not count as free space here, because
  // evicting it takes time.
  const freeNowBytes = freeBytes - bounds.hostReserveBytes;
  const bytesLeft = Math.min(freeNowBytes, bounds.totalBytes - usage.bytes, bounds.fileBytes - usage.largestBytes);
  const safeMs = Math.min(bytesLeft / FASTEST.bytesPerMs, (bounds.entries - usage.files.size) / FASTEST.entriesPerMs);
  return Math.max(WATCH_MS, Math.min(safeMs, MAX_WATCH_MS));
}

function breachOf(usage: DiskUsage, bounds: SessionBounds, before: ReadonlyMap<string, number>): TaskError | undefined {
  if (usage.overflow !== undefined) return tooManyEntries(usage.overflow, bounds);
  for (const [path, bytes] of usage.files) {
    if (bytes <= bounds.fileBytes || bytes <= (before.get(path) ?? 0)) continue;
    const name = JSON.stringify(Buffer.from(path, 'latin1').toString('utf8').slice(0, 200));
    return new TaskError('output_too_large', `${name} has ${bytes} bytes, but the limit is ${bounds.fileBytes}`);
  }
  const advice = bounds.isTotalFixed === true ? '' : '; raise --session-quota-bytes';
  if (usage.bytes > bounds.totalBytes)
    return new TaskError(
      'disk_full',
      `the session uses ${usage.bytes} bytes of disk space, but its quota is ${bounds.totalBytes}${advice}`,
    );
  return undefined;
}

/**
 * Builds the error for a full disk, which is retryable, unlike a full session. `reserveBytes` is 0 for a local run
 * whose output is not on the disk of the host's sessions.
 */
export function hostDiskFull(reserveBytes: number): TaskError {
  const message =
    reserveBytes === 0
      ? 'the disk of the output is full; free some space there'
      : `less than ${reserveBytes} bytes are free on the disk of the host's sessions; free some space there`;
  return new TaskError('disk_full', message, { retryable: true, details: { reason: 'host_reserve' } });
}

function tooManyEntries(overflow: 'entries' | 'depth', bounds: SessionBounds): TaskError {
  const bound = overflow === 'entries' ? `${bounds.entries} files and folders` : `${MAX_DEPTH} nested folders`;
  return new TaskError('disk_full', `the session has more than ${bound}`, { details: { reason: 'too_many_files' } });
}

/** Removes new folders, and files that are new or larger than before, so that the session has space again. */
export async function removeGrown(root: string, before: ReadonlyMap<string, number>): Promise<void> {
  // Empty folders are removed in parallel. The others are removed one at a time, because each `removeTree` opens many
  // descriptors.
  let folders = Promise.resolve();
  const remove = async ({ path, at, stats }: TreeEntry): Promise<void> => {
    if (!stats.isDirectory()) {
      if (stats.size > (before.get(path) ?? -1)) await rm(at, { force: true });
    } else if (!before.has(path)) {
      await rmdir(at).catch(() => {
        folders = folders.then(() => removeTree(at));
        return folders;
      });
    }
  };
  await walkSession(root, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, remove);
}

/** Checks the session periodically until `stop` is called. `onBreach` is called at most once. */
export function watchSession(
  root: string,
  bounds: SessionBounds,
  before: ReadonlyMap<string, number>,
  onBreach: (breach: TaskError) => void,
): { stop(): void } {
  let isStopped = false;
  let timer: NodeJS.Timeout;
  const check = async (): Promise<TaskError | number> =>
    (await bounds.mayExceedBounds?.()) === false ? MAX_WATCH_MS : checkRunning(root, bounds, before);
  const poll = async (): Promise<void> => {
    const startedAt = performance.now();
    const found = await check().catch(() => WATCH_MS);
    if (isStopped) return;
    if (typeof found !== 'number') return onBreach(found);
    // A very large tree is checked less often, so that the checks take at most a fifth of the time.
    timer = setTimeout(() => void poll(), Math.max(found, (performance.now() - startedAt) * 4));
  };
  timer = setTimeout(() => void poll(), WATCH_MS);
  return {
    stop() {
      isStopped = true;
      clearTimeout(timer);
    },
  };
}
