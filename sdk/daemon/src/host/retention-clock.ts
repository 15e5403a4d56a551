/**
 * Provides the clock by which the age of data is measured before its removal. A removal cannot be undone, so if the
 * wall clock jumps forward, this clock follows only after the new time has lasted for an hour. A file keeps the
 * readings across restarts, in case a host starts with a wrong clock. It is written only at a start and when the clock
 * goes back, so that the disk can sleep. Older readings are safe, because they only delay removals by an hour.
 */
import { readFileSync } from 'node:fs';
import { writeWhole } from '../fs/whole-file.js';

const SETTLE_MS = 3_600_000;

export class RetentionClock {
  /** Two readings of the wall clock, at least {@link SETTLE_MS} apart. Only the earlier one is trusted. */
  #readings: readonly [earlier: number, later: number];
  #isStarting = true;

  /** If `file` is missing or unreadable, no data counts as old during the first hour. */
  constructor(private readonly file: string) {
    this.#readings = readingsIn(file);
  }

  /**
   * Returns the time in Unix milliseconds. It normally equals `wallMs`, and never exceeds it. It lags for an hour after
   * the wall clock jumps forward, and after a long gap between calls, which looks the same.
   */
  now(wallMs: number = Date.now()): number {
    const [earlier, later] = this.#readings;
    const isDue = wallMs >= later + SETTLE_MS;
    if (isDue) this.#readings = [later, wallMs];
    else if (wallMs < later) this.#readings = [Math.min(earlier, wallMs), wallMs];
    if (wallMs < later || (isDue && this.#isStarting)) this.#save();
    this.#isStarting = false;
    return Math.min(wallMs, this.#readings[0] + 2 * SETTLE_MS);
  }

  #save(): void {
    try {
      writeWhole(this.file, `${this.#readings.join(' ')}\n`, { flush: false });
    } catch {
      // Ignore the failure, because a full disk must not stop the removal of old data.
    }
  }
}

function readingsIn(file: string): [number, number] {
  try {
    const [, earlier = 0, later = 0] = /^(\d+) (\d+)\n$/.exec(readFileSync(file, 'utf8')) ?? [];
    return [Number(earlier), Number(later)];
  } catch {
    return [0, 0];
  }
}
