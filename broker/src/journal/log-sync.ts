/**
 * Flushes the write-ahead log (WAL) to the disk, so that commits survive a power cut.
 *
 * If SQLite flushed at each COMMIT, it would block the whole process. So the journal runs with `synchronous = NORMAL`,
 * under which SQLite flushes only around checkpoints. That setting cannot corrupt the database. The broker then flushes
 * each commit batch with this module before it sends any message about the batch.
 */
import { closeSync, fdatasync, fdatasyncSync, openSync } from 'node:fs';
import type { Effect } from '../core/index.js';

/** If the last flush took less than this many ms, the next one may run on the main thread. */
const QUICK_MS = 3;

export class LogSync {
  readonly #file: number;
  #lastMs = 0;

  /**
   * Opens the WAL once, because SQLite keeps the same file from its first transaction until the database closes.
   * @throws ErrnoException
   */
  constructor(databasePath: string) {
    this.#file = openSync(`${databasePath}-wal`, 'r');
  }

  /**
   * Whether the last flush was so fast that the next one may run on the main thread, to save the thread pool's
   * overhead.
   */
  get isQuick(): boolean {
    return this.#lastMs < QUICK_MS;
  }

  /** Flushes on the main thread. @throws ErrnoException; everything since the last flush may be lost then */
  now(): void {
    const begun = performance.now();
    fdatasyncSync(this.#file);
    this.#lastMs = performance.now() - begun;
  }

  /** Flushes in the thread pool. */
  later(done: (error: NodeJS.ErrnoException | null) => void): void {
    const begun = performance.now();
    fdatasync(this.#file, (error) => {
      this.#lastMs = performance.now() - begun;
      done(error);
    });
  }

  close(): void {
    closeSync(this.#file);
  }
}

/** The flush operations that make the journal's commits survive a power cut. */
export type Disk = Pick<LogSync, 'isQuick' | 'now' | 'later'>;

interface CommitBatch {
  readonly effects: readonly Effect[];
  isSafe: boolean;
  /** The monotonic ms at which the batch began to wait for the disk. */
  readonly since: number;
}

/**
 * Holds back the effects of commit batches until the batches are on the disk. `turns` lists the waiting batches, oldest
 * first. Flushes can end in any order, so a batch also waits for all earlier ones. A failed flush ends the broker,
 * because the content of the disk is then unknown.
 */
export class DiskQueue {
  readonly turns: CommitBatch[] = [];

  /** `onSafe` is called once per flushed batch, in order. `onFailure` also gets an error that `onSafe` has thrown. */
  constructor(
    private readonly onSafe: (effects: readonly Effect[]) => void,
    private readonly onFailure: (error: unknown) => void,
  ) {}

  /** Queues a committed batch, and flushes it in the thread pool. */
  add(disk: Disk, effects: readonly Effect[], since: number): void {
    const batch: CommitBatch = { effects, isSafe: false, since };
    this.turns.push(batch);
    disk.later((error) => {
      if (error !== null) return this.onFailure(error);
      batch.isSafe = true;
      try {
        while (this.turns[0]?.isSafe === true) this.onSafe((this.turns.shift() as CommitBatch).effects);
      } catch (failure) {
        this.onFailure(failure);
      }
    });
  }
}
