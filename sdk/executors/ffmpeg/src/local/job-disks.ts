/**
 * Waits for the disks of one local job. The executor's file calls are mostly synchronous, so one on a hung share would
 * freeze all its jobs. A job therefore waits here before its first call, and again whenever it has waited for something
 * else. A hang that begins between two calls is not caught.
 */
import { answersSoon, waitForDisks } from '@reelhost/daemon/internal';
import { ScriptPool } from '@reelhost/session-ops/internal';
import { abortReason } from '@reelhost/session-ops/ops/op';

/**
 * How long an idle shell is kept. It exceeds the interval of an encode's disk checks, so one shell serves the whole
 * job.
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

  /** Whether the job can remove its files from this folder. A job that is stopped waits only briefly. */
  canCleanUp(folder: string): Promise<boolean> {
    return this.wait([folder]).then(
      () => true,
      () => answersSoon(folder),
    );
  }
}
