/**
 * Provides the clock on which the journal counts timeouts. It outlasts the broker, and stands still while the host
 * sleeps. On macOS the system's clock keeps running during sleep, so the sum of all sleep is kept for the next broker.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '@reelhost/daemon';
import { writeWhole } from '@reelhost/daemon/whole-file';
import { awakeClock } from '@reelhost/protocol/internal';

const FILE = 'broker.slept';

/** Returns the host's clock in ms when `awakeClock` is 0. */
export function startHostClock(stateDir: string, log: Logger): number {
  const path = join(stateDir, FILE);
  // Only differences within one boot matter, so the sum of earlier boots does no harm.
  let sleptMs = readSleptMs(path);
  const originMs = Number(process.hrtime.bigint() / 1000n) / 1000 - sleptMs - awakeClock.now();
  awakeClock.onSleep = (ms) => {
    sleptMs += Math.round(ms);
    try {
      writeWhole(path, `${sleptMs}\n`, { flush: false });
    } catch (error) {
      log.warn({ event: 'clock.unwritten', reason: (error as Error).message });
    }
  };
  return originMs;
}

function readSleptMs(path: string): number {
  try {
    return Number(readFileSync(path, 'utf8')) || 0;
  } catch {
    return 0;
  }
}
