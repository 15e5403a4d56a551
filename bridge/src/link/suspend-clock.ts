/**
 * Provides a clock in milliseconds that never goes back, runs on while the computer sleeps, and is the same for every
 * process of one boot.
 *
 * `performance.now` stops during a suspend on Linux. `os.uptime` continues, but is coarse and slow to read. So the time
 * comes from the fine clock, which is moved forward when the coarse one is ahead. The coarse clock is read once a
 * second, and whenever the wall clock has jumped. That usually detects a suspend at once, because the wall clock and
 * the uptime both jump before any process runs again.
 */
import { readFileSync } from 'node:fs';
import { release, uptime } from 'node:os';
import { wslUptime } from './wsl-uptime.js';

/** The uptime must gain this much on `performance.now` to count as a suspend. A smaller gap is a rounding error. */
const SUSPEND_MS = 1_500;
/** If the wall clock jumps by more than this against `performance.now`, the host has slept or its clock was set. */
const JUMP_MS = 100;
/**
 * The longest time between reads of the uptime. A suspend usually shows at once as a jump of the wall clock, but
 * setting that clock back can cancel the jump out.
 */
const COARSE_POLL_MS = 1_000;

const SYSTEM = { fineMs: () => performance.now(), coarseMs: () => uptime() * 1_000, wallMs: () => Date.now() };

/** Returns this host's time sources. Under WSL, the total time spent asleep is saved in the file `sleepPath`. */
export function systemClocks(sleepPath: string): typeof SYSTEM {
  // This also matches a container on Docker Desktop, which runs on WSL's kernel and sleeps in the same way.
  if (!/microsoft/i.test(release())) return SYSTEM;
  return { ...SYSTEM, coarseMs: wslUptime(sleepPath, bootIdOf(SYSTEM), SYSTEM.coarseMs, SYSTEM.wallMs) };
}

/** Creates the clock. Its times are comparable only within one `bootId`. */
export function suspendClock(sources = SYSTEM) {
  let offset = sources.coarseMs() - sources.fineMs();
  let polledAt = sources.fineMs();
  let wallLead = sources.wallMs() - polledAt;
  let last = 0;
  return {
    bootId: bootIdOf(sources),
    now: () => {
      const fine = sources.fineMs();
      const lead = sources.wallMs() - fine;
      if (fine - polledAt >= COARSE_POLL_MS || Math.abs(lead - wallLead) > JUMP_MS) {
        const ahead = sources.coarseMs() - (fine + offset);
        if (ahead > SUSPEND_MS) offset += ahead;
        polledAt = fine;
        wallLead = lead;
      }
      last = Math.max(last, fine + offset);
      return last;
    },
  };
}

function bootIdOf(sources: typeof SYSTEM): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    // Only Linux has a `boot_id`. Elsewhere the minute of the boot is precise enough, because a lease lasts 45 s.
    return `boot-${Math.round((sources.wallMs() - sources.coarseMs()) / 60_000)}`;
  }
}
