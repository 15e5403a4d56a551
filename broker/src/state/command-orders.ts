/**
 * Removes command orders. The environment and standard input go when the job has succeeded, and all files before
 * retention forgets it: otherwise anybody could enqueue its id again and run the command. What a crash has left goes at
 * the next start, before the socket opens. A schedule's order is copied for each of its jobs, and goes with the schedule.
 */
import { close, closeSync, copyFileSync, fsyncSync, linkSync, openSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '@reelhost/daemon';
import {
  hasOrdersFolder,
  ORDER_FILES,
  type OrderFile,
  orderFile,
  ordersFolder,
  readClaims,
} from '@reelhost/daemon/internal';
import { flushFolderSync } from '@reelhost/daemon/platform';
import { hasCommandOrder, SCHEDULE_ORDER_PREFIX, scheduleOrderId } from '@reelhost/protocol/internal';
import { type Archive, type Engine, hasFailed } from '../core/index.js';
import type { Chore } from '../guards/housekeeping.js';

const PRIVATE_FILES: readonly OrderFile[] = ['env', 'stdin'];
const LARGE_BYTES = 16 * 1_048_576;

export class CommandOrders implements Chore {
  readonly everyMs = 1_000;

  constructor(
    private readonly stateDir: string,
    private readonly journal: Pick<Archive, 'findJob'>,
    private readonly log: Logger,
    /** It is ahead of the journal. */
    private readonly view: () => Pick<Engine['view'], 'jobs' | 'schedules'>,
  ) {}

  /** Whether a process of the owner asks for this retry. Its claim counts once. */
  takeClaim(jobId: string): boolean {
    let isClaimed = false;
    this.#attempt(() => {
      const claim = readClaims(this.stateDir).find((each) => each.jobId === jobId && each.isAlive());
      claim?.release();
      isClaimed = claim !== undefined;
    });
    return isClaimed;
  }

  /** Runs before the job is committed, so a crash leaves no job without its order. */
  copy(orderId: string, jobId: string): void {
    this.#attempt(() => {
      for (const kind of ['command', 'env'] as const)
        linkOrCopy(orderFile(this.stateDir, orderId, kind), orderFile(this.stateDir, jobId, kind));
      flushFolderSync(ordersFolder(this.stateDir));
    }, 'orders.not_copied');
  }

  /** After a job has succeeded, or a schedule was removed or replaced. */
  close(id: string): void {
    this.#attempt(() => this.#remove(id, id.startsWith(SCHEDULE_ORDER_PREFIX) ? ORDER_FILES : PRIVATE_FILES));
  }

  /** @throws the error of the file system; the job must then stay in the journal */
  forget(jobId: string): void {
    if (hasCommandOrder(jobId)) this.#remove(jobId, ORDER_FILES);
  }

  /** After `remove`. The tombstone keeps the id from running again, so the next sweep may repair a failure. */
  remove(jobId: string): void {
    this.#attempt(() => this.forget(jobId));
  }

  /** Compares all files with the journal. */
  sweep(): void {
    if (!hasOrdersFolder(this.stateDir)) return;
    this.#attempt(() => {
      // Listed first: a file is written after its claim, and a claim is released after its job is in the journal.
      const names = readdirSync(ordersFolder(this.stateDir));
      const claimed = new Set(readClaims(this.stateDir).flatMap((claim) => (claim.isAlive() ? claim.jobId : [])));
      const { jobs, schedules } = this.view();
      const scheduled = new Set(
        [...schedules.values()]
          .filter((each) => each.cancelledAt === null)
          .map((each) => scheduleOrderId(each.definition.args)),
      );
      for (const name of names) {
        const [jobId = '', kind, temporary] = name.split('.');
        if (kind === undefined || claimed.has(jobId)) continue;
        const isInUse = jobs.has(jobId) || scheduled.has(jobId);
        if (temporary !== undefined || (!isInUse && this.#unneeded(jobId).includes(kind as OrderFile)))
          removeFile(join(ordersFolder(this.stateDir), name));
      }
    });
  }

  /** Cleans up after a `submit` or `retry` that was killed. */
  run(): void {
    this.#attempt(() => {
      const dead = readClaims(this.stateDir).filter((claim) => !claim.isAlive());
      if (dead.length > 0) this.sweep();
      for (const claim of dead) claim.release();
    });
  }

  #unneeded(jobId: string): readonly OrderFile[] {
    const job = this.journal.findJob(jobId);
    if (job === null || job === 'expired') return ORDER_FILES;
    return job.state === 'completed' && !hasFailed(job) ? PRIVATE_FILES : [];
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

/** Freeing the blocks of a large file takes long. That happens at its last close, which is left to another thread. */
function removeFile(path: string): void {
  const isLarge = (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > LARGE_BYTES;
  const held = isLarge ? openSync(path, 'r') : undefined;
  try {
    rmSync(path, { force: true });
  } finally {
    if (held !== undefined) close(held, () => undefined);
  }
}
