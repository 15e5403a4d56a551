/**
 * Copies and removes orders, the files that store a queued command. It leaves those of encodes to encode-orders.ts.
 *
 * - The files with the environment and standard input are removed when the job has succeeded.
 * - All of a job's files are removed before retention deletes the job. Otherwise anybody could enqueue a job with the
 *   same id, and so run the command again.
 * - Files left by a crash are removed at the next start, before the socket opens.
 * - A schedule's order is copied for each of its jobs, and is removed with the schedule.
 */
import { close, closeSync, copyFileSync, fsyncSync, linkSync, openSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import {
  hasOrdersFolder,
  ORDER_FILES,
  type OrderFile,
  orderFile,
  ordersFolder,
} from '@reelhost/daemon/commands/command-order';
import { readClaims } from '@reelhost/daemon/commands/order-claims';
import { listParts, removeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { flushFolderSync } from '@reelhost/daemon/platform/flush';
import { hasCommandOrder, LOCAL_RUN_TASK, SCHEDULE_ORDER_PREFIX, scheduleOrderId } from '@reelhost/protocol/internal';
import type { Engine, StoredState } from '../core/index.js';
import type { MaintenanceTask } from '../guards/housekeeping.js';
import type { Journal } from '../journal/journal.js';
import { forgetEncode, removeToken, sweepEncodes } from './encode-orders.js';

const PRIVATE_FILES: readonly OrderFile[] = ['env', 'stdin'];
const LARGE_BYTES = 16 * 1_048_576;

interface StoredFile {
  readonly jobId: string;
  readonly kind: OrderFile;
}

export class CommandOrders implements MaintenanceTask {
  readonly everyMs = 1_000;

  constructor(
    private readonly stateDir: string,
    private readonly journal: Pick<Journal, 'missingAmong' | 'succeededAmong'>,
    private readonly log: Logger,
    /** Returns the core's state, which includes jobs and schedules that are not in the journal yet. */
    private readonly view: () => Pick<Engine['view'], 'jobs' | 'schedules'>,
  ) {}

  /**
   * Removes the claim file by which a running process of the owner announces that it submits this job.
   * Returns whether there was such a file.
   */
  takeClaim(jobId: string): boolean {
    let isClaimed = false;
    this.#attempt(() => {
      const claim = readClaims(this.stateDir).find((each) => each.jobId === jobId && each.isAlive());
      claim?.release();
      isClaimed = claim !== undefined;
    });
    return isClaimed;
  }

  /**
   * Copies a schedule's order for a job. This precedes the job's commit, so a crash leaves no job without its order.
   */
  copy(orderId: string, jobId: string): void {
    this.#attempt(() => {
      for (const kind of ['command', 'env'] as const)
        linkOrCopy(orderFile(this.stateDir, orderId, kind), orderFile(this.stateDir, jobId, kind));
      flushFolderSync(ordersFolder(this.stateDir));
    }, 'orders.not_copied');
  }

  /** Removes the secrets and input of a job that has succeeded, or all files of a removed or replaced schedule. */
  close(id: string): void {
    this.#attempt(() => {
      if (id.startsWith(SCHEDULE_ORDER_PREFIX)) this.#remove(id, ORDER_FILES);
      else if (hasCommandOrder(id)) this.#remove(id, PRIVATE_FILES);
      else removeToken(this.stateDir, id);
    });
  }

  /** Removes a job's order. @throws a file system error, in which case the job must stay in the journal */
  forget(jobId: string, task: string): void {
    if (hasCommandOrder(jobId)) this.#remove(jobId, ORDER_FILES);
    else if (task === LOCAL_RUN_TASK) forgetEncode(this.stateDir, jobId);
  }

  /**
   * Lists the parts whose files go when an encode is removed. An unfinished part is left out, because the job that has
   * taken over the chunks may be waiting for it.
   */
  endedParts(jobId: string, task: string): string[] {
    let parts: string[] = [];
    this.#attempt(() => {
      if (task === LOCAL_RUN_TASK) parts = listParts(this.stateDir, jobId);
    });
    return parts.filter((id) => !this.view().jobs.has(id));
  }

  /**
   * Removes a job's order after a `remove` request. A failure is only logged, and {@link sweep} tries again. The
   * leftover order cannot run, because the journal still records the job's id as used.
   */
  remove(jobId: string, task: string): void {
    this.#attempt(() => {
      if (hasCommandOrder(jobId)) this.#remove(jobId, ORDER_FILES);
      else if (task === LOCAL_RUN_TASK) removeLocalOrder(this.stateDir, jobId);
    });
  }

  /**
   * Removes the order files that no job or schedule needs. At the broker's start, while the core is still empty, pass
   * the journal's jobs and schedules as `stored`.
   */
  sweep(stored?: Pick<StoredState, 'jobs' | 'schedules'>): void {
    if (stored !== undefined) this.#attempt(() => sweepEncodes(this.stateDir, this.journal, stored));
    if (!hasOrdersFolder(this.stateDir)) return;
    this.#attempt(() => {
      // A submitting process creates a claim file before it writes an order, and keeps it until the job is in the
      // journal. So list the orders before the claim files, or a new order could look unused.
      const names = readdirSync(ordersFolder(this.stateDir));
      const claimed = new Set(readClaims(this.stateDir).flatMap((claim) => (claim.isAlive() ? claim.jobId : [])));
      // Take the unfinished jobs from memory, because a damaged index of the journal could report them as missing.
      const jobs = stored ? new Set(stored.jobs.map(({ id }) => id)) : this.view().jobs;
      const schedules = stored?.schedules ?? [...this.view().schedules.values()];
      const scheduled = new Set(
        schedules.filter((each) => each.cancelledAt === null).map((each) => scheduleOrderId(each.definition.args)),
      );
      const unused: StoredFile[] = [];
      for (const name of names) {
        const [jobId = '', kind, temporary] = name.split('.');
        if (kind === undefined || claimed.has(jobId)) continue;
        if (temporary !== undefined) removeFile(join(ordersFolder(this.stateDir), name));
        else if (isOrderFile(kind) && !jobs.has(jobId) && !scheduled.has(jobId)) unused.push({ jobId, kind });
      }
      for (const { jobId, kind } of this.#unneeded(unused)) this.#remove(jobId, [kind]);
    });
  }

  /** Cleans up after a `submit` that was killed. */
  run(): void {
    this.#attempt(() => {
      const dead = readClaims(this.stateDir).filter((claim) => !claim.isAlive());
      if (dead.length > 0) this.sweep();
      for (const claim of dead) claim.release();
    });
  }

  #unneeded(files: readonly StoredFile[]): StoredFile[] {
    const isPrivate = ({ kind }: StoredFile): boolean => PRIVATE_FILES.includes(kind);
    const missing = this.journal.missingAmong(files.map(({ jobId }) => jobId));
    const succeeded = this.journal.succeededAmong(files.filter(isPrivate).map(({ jobId }) => jobId));
    return files.filter((file) => missing.has(file.jobId) || (isPrivate(file) && succeeded.has(file.jobId)));
  }

  #remove(jobId: string, kinds: readonly OrderFile[]): void {
    for (const kind of kinds) removeFile(orderFile(this.stateDir, jobId, kind));
  }

  #attempt(work: () => void, event = 'orders.not_removed'): void {
    try {
      work();
    } catch (error) {
      this.log.warn({ event, reason: (error as Error).message });
    }
  }
}

function isOrderFile(kind: string): kind is OrderFile {
  return ORDER_FILES.includes(kind as OrderFile);
}

function linkOrCopy(from: string, to: string): void {
  try {
    linkSync(from, to);
  } catch {
    // This file system has no hard links, or the file has as many as it allows.
    copyFileSync(from, to);
    const copy = openSync(to, 'r');
    try {
      fsyncSync(copy);
    } finally {
      closeSync(copy);
    }
  }
}

/** Removes a file. Freeing a large file's blocks is slow and happens at its last close, so another thread closes it. */
function removeFile(path: string): void {
  const isLarge = (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > LARGE_BYTES;
  const held = isLarge ? openSync(path, 'r') : undefined;
  try {
    rmSync(path, { force: true });
  } finally {
    if (held !== undefined) close(held, () => undefined);
  }
}
