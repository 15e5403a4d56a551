/**
 * Decides when a timed pause ends, even if the wall clock is changed. The pause ends when the wall clock reaches
 * `until` or the uptime reaches `untilUptimeSec`, whichever comes first. The broker then records the end, so that the
 * pause does not come back after a reboot with an earlier clock. Under WSL 2 the uptime does not count sleep, so a
 * pause ends late there if the clock is set back and the host then sleeps.
 */
import { readFileSync } from 'node:fs';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { writeWhole } from '../fs/whole-file.js';

/** Holds the `requestedAt` of the last pause that has ended by itself. Only the broker writes it. */
const ENDED_FILE = 'pause.ended';
const MINUTE_MS = 60_000;

export interface PauseEnd {
  /** RFC 3339. */
  readonly until: string;
  /**
   * The host's uptime at the end of the pause. A reboot resets the uptime, but cannot end the pause early, because this
   * value is at least the pause's length.
   */
  readonly untilUptimeSec?: number;
}

export interface TimedPause extends PauseEnd {
  readonly requestedAt: string;
}

export function pauseEndIn(ms: number): PauseEnd {
  return { until: new Date(Date.now() + ms).toISOString(), untilUptimeSec: Math.ceil(uptime() + ms / 1_000) };
}

/** Returns the end of the pause on the current wall clock, or null if the pause is over. */
export function remainingUntil(stateDir: string, pause: TimedPause, wallMs: number): string | null {
  const { until, untilUptimeSec = Number.POSITIVE_INFINITY } = pause;
  const leftMs = (untilUptimeSec - uptime()) * 1_000;
  if (Date.parse(until) <= wallMs || leftMs <= 0 || isRecorded(stateDir, pause)) return null;
  // Round to whole minutes, so that the result does not change with each read.
  const latest = Math.ceil((wallMs + leftMs) / MINUTE_MS) * MINUTE_MS;
  return Date.parse(until) > latest + MINUTE_MS ? new Date(latest).toISOString() : until;
}

/** @throws the error of the file system */
export function recordEnd(stateDir: string, pause: TimedPause): void {
  if (!isRecorded(stateDir, pause)) writeWhole(join(stateDir, ENDED_FILE), `${pause.requestedAt}\n`, { flush: true });
}

function isRecorded(stateDir: string, { requestedAt }: TimedPause): boolean {
  try {
    return readFileSync(join(stateDir, ENDED_FILE), 'utf8') === `${requestedAt}\n`;
  } catch {
    return false;
  }
}
