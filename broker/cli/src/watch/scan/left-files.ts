/**
 * Counts the files that a watch has left, and publishes that count with the reason why the watch waits.
 *
 * Files that cannot be seen are still left. So the last count stays while the folder is missing or unmounted, and
 * afterwards until the files have settled again. A `[[watch]]` also keeps it across a restart, less the
 * files whose jobs have completed meanwhile.
 */
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import { liesOnMount } from '@reelhost/daemon/platform/mounts';
import { codeOf, inspect } from '../../client/connect/connection.js';
import { ANSWER_WITHIN_MS, askBroker } from '../../client/health/broker-status.js';
import { readWatchStatus, sweepWatchStatuses, writeWatchStatus } from '../../client/state-dir/watch-status.js';
import { runningHost } from '../../config/paths.js';
import type { Delay } from '../disks/disk-faults.js';
import type { WatchPaths } from '../disks/folder-presence.js';
import { isEmptyFolder, mountPoints, unmountedText } from '../disks/out-mount.js';
import type { Feed } from '../jobs/feed.js';
import { digest } from '../records/identity.js';
import type { WatchOptions } from '../watch-options.js';
import type { Work } from './due-files.js';
import { isRemote } from './folder.js';

/** How long files that have come back may take to count again, beyond `--settle`. It exceeds a share's settle time. */
const RETURN_MS = 120_000;

export class LeftFiles {
  /** How many files this watch has finished or given up. */
  ended = (): number => 0;
  /** The ids of the jobs whose outcome this watch has yet to record. */
  followed = (): string[] => [];
  readonly #stateDir: string;
  readonly #key: string;
  /** The watched folder, if the watch had files left before its restart. */
  readonly #keptFolder: string | undefined;
  /** The files that were left at the last count, plus those that had ended by then. */
  #total: number;
  #mount: string | null;
  #shares: readonly string[];
  /** The jobs that the watch followed before its restart, until they have ended or their files are counted again. */
  readonly #earlierJobs: Set<string>;
  /** Until when unsettled files are taken for those of the last count. Undefined before a scan has seen them again. */
  #returnsUntil: number | undefined;
  #published = '';

  constructor(
    feed: Feed,
    private readonly options: WatchOptions,
  ) {
    const { attached, folder, out, ext, exclude, subfolders } = options;
    // The key is stored, so a default counts as an absent value.
    const chosen = [folder, out, feed.key, ext, exclude?.length ? exclude : null, subfolders || null];
    this.#stateDir = runningHost(options).stateDir;
    this.#key = digest(attached === true ? chosen : crypto.randomUUID());
    const stored = readWatchStatus(this.#stateDir, this.#key);
    this.#total = stored?.watch.left ?? 0;
    this.#mount = stored?.mount ?? null;
    this.#shares = stored?.shares ?? [];
    this.#earlierJobs = new Set(stored?.jobs);
    this.#keptFolder = stored?.isKept === true ? stored.watch.folder : undefined;
  }

  /** Publishes the count from before a restart. Call it before the first access to the folder, which may hang. */
  async resume(): Promise<void> {
    if (this.#keptFolder === undefined) return;
    // Publish before asking the broker too, so that the host does not seem idle meanwhile.
    this.publish(this.#keptFolder, 0, undefined);
    await this.dropCompleted();
    this.publish(this.#keptFolder, 0, undefined);
  }

  get count(): number {
    return Math.max(0, this.#total - this.ended());
  }

  /** Records that the files cannot be counted now. */
  noteOutage(): void {
    this.#returnsUntil = undefined;
  }

  /** Stops counting the files whose jobs from before the restart have completed. It never rejects. */
  async dropCompleted(): Promise<void> {
    for (const id of this.#earlierJobs) {
      try {
        const { socket } = runningHost(this.options);
        const { data } = await askBroker(socket, ANSWER_WITHIN_MS, (client) => inspect(client, 'job', { id }));
        if (data.state === 'completed') this.#total -= 1;
        if (['completed', 'discarded', 'cancelled'].includes(data.state)) this.#earlierJobs.delete(id);
      } catch (error) {
        // If the broker does not answer, the next poll of the outage asks again.
        if (codeOf(error) !== 'not_found' && codeOf(error) !== 'job_expired') return;
        this.#earlierJobs.delete(id);
      }
    }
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
    this.#returnsUntil ??= now + (this.options.settle_sec ?? 0) * 1_000 + RETURN_MS;
    // Once the files are counted again, their earlier jobs must not be subtracted as well.
    if (found > 0 || growing < this.#total) this.#earlierJobs.clear();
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
    const jobs = [...this.#earlierJobs, ...this.followed()];
    const status = { watch, mount: this.#mount, shares: this.#shares, jobs, isKept: attached === true && left > 0 };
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
