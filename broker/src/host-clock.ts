/**
 * Provides the clock for the timeouts that the journal stores. The clock continues across broker restarts, and stands
 * still while the machine sleeps. On macOS the system's clock runs during sleep, so the total sleep time is saved for
 * the next broker to subtract.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { awakeClock } from '@reelhost/protocol/internal';

const FILE = 'broker.slept';

/**
 * Starts saving the machine's total sleep time in the state directory. Returns an offset in ms. Add it to
 * `awakeClock.now()` to get a time that later brokers can compare with their own, until the machine reboots.
 */
export function startHostClock(stateDir: string, log: Logger): number {
  const path = join(stateDir, FILE);
  // The stored sleep time may include earlier boots. That is harmless, because times are compared only within one boot.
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
