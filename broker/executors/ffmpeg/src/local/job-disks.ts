/**
 * Waits until the disks that a local job uses respond. The executor's file system calls are mostly synchronous, so one
 * call on a hung network share would freeze all its jobs. A job therefore waits here before its first such call, and
 * again after any other wait, during which a share may have hung. A hang that begins between two calls is not caught.
 */
import { answersSoon, waitForDisks } from '@reelhost/daemon/fs/disk-wait';
import { abortReason } from '@reelhost/session-ops/ops/op';
import { ScriptPool } from '@reelhost/session-ops/process/script-pool';

/**
 * How long the shell that runs the disk checks is kept while it is idle. This exceeds the interval between an encode's
 * checks, so one shell serves the whole job.
 */
const SHELL_IDLE_MS = 2_500;
const scripts = new ScriptPool(SHELL_IDLE_MS);
/** Tests whether the folder $1 has more than $2 entries. The first line of `find` is the folder itself. */
const HAS_MORE_ENTRIES = '[ "$(find "$1" 2>/dev/null | wc -l)" -gt "$(($2 + 1))" ]';

export class JobDisks {
  #paths: readonly string[] = [];

  constructor(private readonly signal: AbortSignal) {}

  /**
   * Waits until the disks of these absolute paths respond, and includes the paths in later waits.
   * @throws TaskError when the job is stopped
   */
  async add(paths: readonly string[]): Promise<void> {
    this.include(paths);
    await this.wait(paths);
  }

  /** Includes these absolute paths in later waits. */
  include(paths: readonly string[]): void {
    this.#paths = [...new Set([...this.#paths, ...paths])];
  }

  /** Waits, without a time limit, until the disks of these paths respond. @throws TaskError when the job is stopped */
  async wait(paths: readonly string[] = this.#paths): Promise<void> {
    await waitForDisks(paths, this.signal, scripts.run).catch(() => {
      throw abortReason(this.signal);
    });
  }

  /**
   * Whether a folder has more than `limit` entries. A child process counts them, because even Node's asynchronous
   * `opendir` makes synchronous calls on sshfs.
   */
  async hasMoreEntries(folder: string, limit: number): Promise<boolean> {
    const { exitCode } = await scripts.run(HAS_MORE_ENTRIES, [folder, String(limit)], this.signal);
    return exitCode === 0;
  }

  /**
   * Waits until the folder's disk responds, and returns whether the job can then remove its files there. A job that is
   * being stopped waits only briefly, and gets false if the disk does not respond.
   */
  canCleanUp(folder: string): Promise<boolean> {
    return this.wait([folder]).then(
      () => true,
      () => answersSoon(folder),
    );
  }
}
