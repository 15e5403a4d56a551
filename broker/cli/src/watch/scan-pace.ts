/** Decides when a watch may scan its folder again, from the time that its scans take. */

/** The fraction of the elapsed time that scanning should take at most, however many files there are. */
const SCAN_SHARE = 0.05;
/**
 * Limits the pause after one slow scan, because a network share may only have hung for a moment. The pause can be
 * longer if the previous listing of the folder was slow too.
 */
const MAX_FIRST_PAUSE_MS = 60_000;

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
  noteScan(startedAt: number, waitedMs: number, hasListed: boolean): void {
    const now = performance.now();
    const pauseMs = startedAt + (now - startedAt - waitedMs) / SCAN_SHARE - now;
    this.#nextScanAt = now + Math.min(pauseMs, Math.max(MAX_FIRST_PAUSE_MS, this.#lastListingPauseMs));
    if (hasListed) this.#lastListingPauseMs = pauseMs;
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
