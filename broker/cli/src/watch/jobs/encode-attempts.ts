/**
 * Counts how often a file's encodes have failed with a disk error or a memory shortage. A disk error does not count if
 * a folder was missing during the job. The missing folder is noted in the state file (`Memo.lostFolder`), because
 * `--once` exits before such a job ends, and only the next run sees its failure.
 *
 * It also counts the disk errors that have kept a task's program from starting.
 */

import { type Memo, triesBefore, type WatchMemory } from '../records/memory.js';
import { statFile } from '../scan/folder.js';
import type { Setup } from '../setup.js';
import { afterFailure, DISK_UNAVAILABLE, type Failure, isShortage, type NextStep } from './after-failure.js';

type Attempt = Omit<Memo, 'state'>;
type Counts = Pick<Memo, 'diskErrors' | 'shortages'>;

export class EncodeAttempts {
  constructor(
    private readonly setup: Setup,
    private readonly memory: WatchMemory,
  ) {}

  noteMissingFolder(running: readonly Attempt[]): void {
    if (this.setup.options.task !== undefined) return;
    for (const attempt of running) {
      if (!this.#lostFolder(attempt)) this.memory.add({ ...attempt, state: 'again', lostFolder: true });
    }
  }

  /**
   * Decides what the watch does after a failed encode, and returns that with the file's updated failure counts. The
   * counts are reset when the file fails for good, so that `--retry` starts from zero.
   */
  afterFailure(attempt: Attempt, failure: Failure): { next: NextStep; counts: Counts } {
    const { folder, options } = this.setup;
    const isDiskError = failure.type === DISK_UNAVAILABLE;
    // After a disk error, treat a missing file as a missing folder. If the watched folder is a mount point, it still
    // exists after its disk is unmounted.
    const lostFolder = this.#lostFolder(attempt) || (isDiskError && statFile(folder, attempt.name) === undefined);
    const diskErrors = isDiskError && !lostFolder ? (attempt.diskErrors ?? 0) + 1 : attempt.diskErrors;
    const shortages = isShortage(failure) ? (attempt.shortages ?? 0) + 1 : attempt.shortages;
    const counts = { diskErrors, shortages };
    const next = afterFailure({ ...failure, lostFolder, ...counts }, triesBefore(attempt), options.once === true);
    return { next, counts: next === 'failed' ? { diskErrors: undefined, shortages: undefined } : counts };
  }

  #lostFolder({ name, identity }: Attempt): boolean {
    const memo = this.memory.of(name);
    return memo?.identity === identity && memo.lostFolder === true;
  }
}
