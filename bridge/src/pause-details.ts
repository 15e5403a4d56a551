/** Collects the details of a pause that the gateway's operator may see. */
import { type BridgeControlFile, readHostFile } from '@reelhost/daemon/host/host-files';
import type { WorkGate } from '@reelhost/daemon/pauses/work-gate';
import type { PauseDetails } from './core/upstream.js';

/** Returns undefined unless the host is paused. `now` and the times in the result are on the core's clock. */
export function pauseDetails(stateDir: string, gate: WorkGate, now: number): PauseDetails | undefined {
  if (gate.isOpen || gate.code === null) return undefined;
  const isOwner = gate.code === 'owner';
  return {
    code: gate.code,
    note: isOwner ? gate.note : null,
    since: isOwner ? coreTime(requestedAt(stateDir), now) : null,
    until: coreTime(gate.until, now),
  };
}

/** Converts an RFC 3339 time to the core's clock, which shows `now`. */
export function coreTime(wallTime: string | null | undefined, now: number): number | null {
  const at = Date.parse(wallTime ?? '');
  return Number.isNaN(at) ? null : now + at - Date.now();
}

function requestedAt(stateDir: string): string | undefined {
  try {
    return (JSON.parse(readHostFile(stateDir, 'bridgeControl')) as Partial<BridgeControlFile>).requestedAt;
  } catch {
    // If the owner's pause file cannot be read, the start of the pause is unknown.
    return undefined;
  }
}
