/**
 * Removes command orders. The environment and standard input go when the job has succeeded, and all files before
 * retention forgets it: otherwise anybody could enqueue its id again and run the command. What a crash has left goes at
 * the next start, before the socket opens.
 */
import { close, openSync, readdirSync, rmSync, statSync } from 'node:fs';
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
import { hasCommandOrder } from '@reelhost/protocol/internal';
import { type Archive, hasFailed } from '../core/index.js';
import type { Chore } from '../guards/housekeeping.js';

const PRIVATE_FILES: readonly OrderFile[] = ['env', 'stdin'];
const LARGE_BYTES = 16 * 1_048_576;

export class CommandOrders implements Chore {
  readonly everyMs = 1_000;

  constructor(
    private readonly stateDir: string,
    private readonly journal: Pick<Archive, 'findJob'>,
    private readonly log: Logger,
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

  succeeded(jobId: string): void {
    this.#attempt(() => this.#remove(jobId, PRIVATE_FILES));
  }

  /** @throws the error of the file system; the job must then stay in the journal */
  forget(jobId: string): void {
    if (hasCommandOrder(jobId)) this.#remove(jobId, ORDER_FILES);
  }

  /** Compares all files with the journal. */
  sweep(): void {
    if (!hasOrdersFolder(this.stateDir)) return;
    this.#attempt(() => {
      // Listed first: a file is written after its claim, and a claim is released after its job is in the journal.
      const names = readdirSync(ordersFolder(this.stateDir));
      const claimed = new Set(readClaims(this.stateDir).flatMap((claim) => (claim.isAlive() ? claim.jobId : [])));
      for (const name of names) {
        const [jobId = '', kind, temporary] = name.split('.');
        if (kind === undefined || claimed.has(jobId)) continue;
        if (temporary !== undefined || this.#unneeded(jobId).includes(kind as OrderFile))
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

  #attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.log.warn({ event: 'orders.not_removed', reason: (error as Error).message });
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
