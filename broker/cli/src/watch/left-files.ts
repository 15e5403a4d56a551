/**
 * Counts the files that a watch has left, and publishes that count with the reason why the watch waits.
 *
 * Files that cannot be seen are still left. So the last count stays while the folder is missing or unmounted, and
 * afterwards until the files have settled again. A `[[watch]]` also keeps it across a restart.
 */
import { statSync } from 'node:fs';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/contracts/local-run-task';
import { liesOnMount } from '@reelhost/daemon/platform/mounts';
import { locateHost } from '../client/host/locate-host.js';
import { readWatchStatus, sweepWatchStatuses, writeWatchStatus } from '../client/state-dir/watch-status.js';
import { runningHost } from '../config/paths.js';
import type { Delay } from './disk-faults.js';
import type { Work } from './due-files.js';
import type { Feed } from './feed.js';
import { isRemote } from './folder.js';
import type { WatchPaths } from './folder-presence.js';
import { digest } from './identity.js';
import { isEmptyFolder, mountPoints, unmountedText } from './out-mount.js';
import type { WatchOptions } from './setup.js';

/** How long files that have come back may take to count again, beyond `--settle`. It exceeds a share's settle time. */
const RETURN_MS = 120_000;

/**
 * Returns the state directory in which the host looks for the count. A watch that was started by hand asks the broker,
 * because the configuration may name another one than the watch's own.
 */
export async function statusDirOf(options: WatchOptions): Promise<string> {
  const own = runningHost(options).stateDir;
  if (options.attached === true) return own;
  const { stateDir = own } = await locateHost(options);
  try {
    // Root must not leave its files in another user's state directory.
    return statSync(stateDir).uid === process.geteuid?.() ? stateDir : own;
  } catch {
    // The host runs in a container, or as another user.
    return own;
  }
}

export class LeftFiles {
  /** How many files this watch has finished or given up. */
  ended = (): number => 0;
  readonly #stateDir: string;
  readonly #key: string;
  /** The files that were left at the last count, plus those that had ended by then. */
  #total: number;
  #mount: string | null;
  #shares: readonly string[];
  /** Until when unsettled files are taken for those of the last count. Undefined before a scan has seen them again. */
  #returnsUntil: number | undefined;
  #published = '';

  /** @param folder the watched folder as the user has named it */
  constructor(
    folder: string,
    feed: Feed,
    private readonly options: WatchOptions,
    stateDir: string,
  ) {
    const { attached, out, ext, exclude, subfolders } = options;
    this.#stateDir = stateDir;
    this.#key = digest(attached === true ? [folder, out, feed.key, ext, exclude, subfolders] : crypto.randomUUID());
    const stored = readWatchStatus(this.#stateDir, this.#key);
    this.#total = stored?.watch.left ?? 0;
    this.#mount = stored?.mount ?? null;
    this.#shares = stored?.shares ?? [];
    // Publish before the first access to the folder, which may hang.
    if (stored?.isKept === true) this.publish(stored.watch.folder, 0, undefined);
  }

  get count(): number {
    return Math.max(0, this.#total - this.ended());
  }

  /** Records that the files cannot be counted now. */
  noteOutage(): void {
    this.#returnsUntil = undefined;
  }

  /** Returns a message if the files that are left have gone with their disk, whose empty mount point remains. */
  unmountedReason(folder: string): string | undefined {
    const mount = this.#mount;
    // A symbolic link may lead to another disk by now.
    if (this.count === 0 || mount === null || !liesOnMount(folder, mount)) return undefined;
    return mountPoints().includes(mount) || !isEmptyFolder(mount) ? undefined : unmountedText(mount, folder);
  }

  /**
   * Records the result of a scan.
   * @param others the files that are left, but are not part of `work`
   * @param ended the value of {@link ended} before the scan
   */
  noteScan({ folder, out }: WatchPaths, { ready, waiting, growing }: Work, others: number, ended: number): void {
    const now = performance.now();
    const found = ended + others + ready.length + waiting;
    const isFresh = this.count === 0 || this.#returnsUntil === undefined;
    this.#returnsUntil ??= now + (this.options.settle ?? 0) + RETURN_MS;
    if (found >= this.#total) this.#returnsUntil = 0;
    this.#total = now < this.#returnsUntil ? Math.min(this.#total, found + growing) : found;
    if (!isFresh || this.count === 0) return;
    // Keep the mount point of the folder's disk, if that has gone since the scan listed its files.
    if (this.unmountedReason(folder) !== undefined) return;
    this.#mount = mountPoints().findLast((path) => liesOnMount(folder, path)) ?? null;
    this.#shares = [folder, out].filter(isOnShare);
  }

  /** Writes the status if it has changed. @param submitted how many of the files have a job */
  publish(folder: string, submitted: number, delay: Delay | undefined): void {
    const { task = LOCAL_RUN_TASK, attached } = this.options;
    const left = Math.max(this.count, submitted);
    const why = { reason: delay?.reason ?? null, isDiskFault: delay?.isDiskFault ?? false };
    const watch = { pid: process.pid, folder, task, left, further: left - submitted, ...why };
    const status = { watch, mount: this.#mount, shares: this.#shares, isKept: attached === true && left > 0 };
    const text = JSON.stringify(status);
    if (text === this.#published) return;
    try {
      writeWatchStatus(this.#stateDir, this.#key, status);
      if (this.#published === '') sweepWatchStatuses(this.#stateDir);
      this.#published = text;
    } catch {
      // The broker reports a full state directory, and the next poll writes again.
    }
  }
}

function isOnShare(folder: string): boolean {
  try {
    return isRemote(folder);
  } catch {
    // The watch has no output folder, or it is missing.
    return false;
  }
}
