/** Decides when a watch may scan its folder again, from the time that its scans take. */

/** The fraction of the elapsed time that scanning should take at most, however many files there are. */
const SCAN_SHARE = 0.05;
/**
 * Limits the pause after one slow scan, because a network share may only have hung for a moment. The pause can be
 * longer if the previous listing of the folder was slow too.
 */
const MAX_FIRST_PAUSE_MS = 60_000;
/** The fraction of a core that the checks between whole listings take at most. With `SCAN_SHARE`, it is under a tenth. */
const CHECK_SHARE = 0.04;
/** Checks may use the share of this much past time at once, because a new file takes several of them in a row. */
const CHECK_CREDIT_MS = 30_000;

/** Paces the whole listings. */
export class ScanPace {
  #nextScanAt = 0;
  #lastListingPauseMs = 0;

  get msUntilScan(): number {
    return this.#nextScanAt - performance.now();
  }

  /**
   * @param startedAt a value of `performance.now()`
   * @param waitedMs how long the scan waited for a CPU, see {@link cpuWait}
   */
  noteScan(startedAt: number, waitedMs: number): void {
    const now = performance.now();
    const pauseMs = startedAt + (now - startedAt - waitedMs) / SCAN_SHARE - now;
    this.#nextScanAt = now + Math.min(pauseMs, Math.max(MAX_FIRST_PAUSE_MS, this.#lastListingPauseMs));
    this.#lastListingPauseMs = pauseMs;
  }
}

/** Paces the checks of a local folder by their CPU time, so that a busy host does not make them rarer. */
export class CheckPace {
  #nextCheckAt = Number.NEGATIVE_INFINITY;

  get msUntilCheck(): number {
    return this.#nextCheckAt - performance.now();
  }

  async run(check: () => Promise<void>): Promise<void> {
    const now = performance.now();
    // The end of a job can force an early check. Such debts must not add up, or a busy hour would blind the watch.
    const from = Math.min(now, Math.max(this.#nextCheckAt, now - CHECK_CREDIT_MS));
    const before = process.cpuUsage();
    await check();
    const { user, system } = process.cpuUsage(before);
    this.#nextCheckAt = from + (user + system) / 1_000 / CHECK_SHARE;
  }
}

/**
 * Measures how long the search for a file's writers (`writtenNow`) waits for a CPU. The wait must not count as
 * scanning, because each second of scanning delays the next scan by twenty seconds.
 *
 * On Linux the wait is the elapsed time minus this process's CPU time. It includes the time of the leases, which cost
 * less than the listing of the same files. On other systems a child process searches, and the result is 0.
 * @returns a function that returns the milliseconds of waiting since this call
 */
export function cpuWait(): () => number {
  const [startedAt, before] = [performance.now(), process.cpuUsage()];
  return () => {
    const { user, system } = process.cpuUsage(before);
    return process.platform === 'linux' ? Math.max(0, performance.now() - startedAt - (user + system) / 1_000) : 0;
  };
}
