/** Decides when a watch may scan its folder again, from the time that its scans take. */

/** Scanning takes at most this part of the time, however many files there are. */
const SCAN_SHARE = 0.05;
/** A single slow scan may have waited for a hung share, so a longer pause needs a slow listing before it too. */
const MAX_FIRST_PAUSE_MS = 60_000;

export class ScanPace {
  #nextScanAt = 0;
  #lastListingPauseMs = 0;

  get msUntilScan(): number {
    return this.#nextScanAt - performance.now();
  }

  /** @param startedAt by `performance.now()` @param waitedMs the part of the scan that was no work, see {@link cpuWait} */
  noteScan(startedAt: number, waitedMs: number, hasListed: boolean): void {
    const now = performance.now();
    const pauseMs = startedAt + (now - startedAt - waitedMs) / SCAN_SHARE - now;
    this.#nextScanAt = now + Math.min(pauseMs, Math.max(MAX_FIRST_PAUSE_MS, this.#lastListingPauseMs));
    if (hasListed) this.#lastListingPauseMs = pauseMs;
  }
}

/**
 * On Linux the search for writers only computes, so all its other time is a wait for a CPU. If that counted as work, each
 * second of it would delay the next scan by twenty. Elsewhere a child process does the work.
 * @returns a function that tells the milliseconds of waiting since this call
 */
export function cpuWait(): () => number {
  const [startedAt, before] = [performance.now(), process.cpuUsage()];
  return () => {
    const { user, system } = process.cpuUsage(before);
    return process.platform === 'linux' ? Math.max(0, performance.now() - startedAt - (user + system) / 1_000) : 0;
  };
}
