/**
 * Measures the uptime, including sleep, under WSL 2. Windows pauses the virtual machine, so both of Linux's monotonic
 * clocks stand still, and only the wall clock jumps forward on waking. Such a jump counts as sleep. The total sleep is
 * stored in a file, because the next bridge of this boot must read its leases on the same clock.
 */
import { readFileSync } from 'node:fs';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';

/** A smaller jump does not count as sleep, because WSL's wall clock fluctuates by a few seconds. */
const JUMP_MS = 5_000;

export interface SleepRecord {
  readonly schema: 'reelhost.bridge-sleep/1';
  readonly boot: string;
  /**
   * The wall-clock time minus the uptime, measured at the last jump of the wall clock, or else at the first reading.
   */
  readonly leadMs: number;
  readonly sleptMs: number;
}

/**
 * Returns a function that gives the uptime in ms, including time spent asleep. The total sleep time is saved in the
 * file `path`. A total that was saved in another boot than `boot` is ignored.
 */
export function wslUptime(path: string, boot: string, uptimeMs: () => number, wallMs: () => number): () => number {
  let record = readRecord(path, boot);
  return () => {
    const now = uptimeMs();
    const leadMs = Math.round(wallMs() - now);
    if (record === undefined || Math.abs(leadMs - record.leadMs) > JUMP_MS) {
      const sleptMs = record === undefined ? 0 : record.sleptMs + Math.max(0, leadMs - record.leadMs);
      record = { schema: 'reelhost.bridge-sleep/1', boot, leadMs, sleptMs };
      try {
        writeWhole(path, `${JSON.stringify(record)}\n`, { flush: false });
      } catch {
        // A failed write is harmless. The next bridge process compares the clocks with the older values in the file,
        // and so detects the same jump.
      }
    }
    return now + record.sleptMs;
  };
}

function readRecord(path: string, boot: string): SleepRecord | undefined {
  try {
    const record: SleepRecord = JSON.parse(readFileSync(path, 'utf8'));
    return record.boot === boot && Number.isFinite(record.leadMs + record.sleptMs) ? record : undefined;
  } catch {
    return undefined;
  }
}
