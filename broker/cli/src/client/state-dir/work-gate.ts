/** Describes the work gate, which says whether the host may take work. Only this module writes the owner's pause. */
import { type BridgeControlFile, readHostFile, writeHostFile } from '@reelhost/daemon/host/host-files';
import { pauseEndIn } from '@reelhost/daemon/pauses/pause-end';
import { readGate, type WorkGate } from '@reelhost/daemon/pauses/work-gate';
import { formatMoment } from '../../terminal/amounts.js';

/** The note on the pause that `reelhost leave` sets while it drains. It distinguishes that pause from the owner's. */
export const LEAVE_NOTE = 'reelhost leave';

/** A new pause, which replaces the current one. */
export interface PauseChange {
  /** True for `pause --now`, which also suspends running jobs or hands them back instead of letting them finish. */
  readonly now?: boolean | undefined;
  readonly note?: string | undefined;
  readonly forMs?: number | undefined;
  /** Whether the new pause keeps the current pause's end time and note, where it does not set its own. */
  readonly inherits?: boolean | undefined;
}

/** Describes whether the host may take work, as in `paused until 18:00: it works Mon-Fri 18:00-08:00 only`. */
export function describeGate({ isOpen, code, note, until }: WorkGate, remedy = '"reelhost resume" ends it'): string {
  if (isOpen) return 'may run now';
  const end = until === null ? '' : ` until ${formatMoment(new Date(until))}`;
  const why = code === 'owner' ? (note ?? (until === null ? remedy : null)) : note;
  return `paused${end}${why === null ? '' : `: ${why}`}`;
}

/** Sets the owner's pause; null ends it. @throws the error of the file system */
export function writePause(stateDir: string, change: PauseChange | null): void {
  const control: BridgeControlFile = {
    schema: 'reelhost.bridge-control/1',
    paused: change !== null,
    ...(change !== null && fieldsOf(change, change.inherits ? pauseInForce(stateDir) : {})),
    requestedAt: new Date().toISOString(),
  };
  writeHostFile(stateDir, 'bridgeControl', control);
}

/**
 * Stores `leavesBy` in the owner's current pause. It is the time until which `reelhost leave` waits for the gateway's
 * jobs. Undefined removes that time.
 */
export function writeLeavesBy(stateDir: string, leavesBy: string | undefined): void {
  const gate = readGate(stateDir);
  if (gate.code !== 'owner' || gate.leavesBy === leavesBy) return;
  const { leavesBy: _, ...pause } = JSON.parse(readHostFile(stateDir, 'bridgeControl')) as BridgeControlFile;
  writeHostFile(stateDir, 'bridgeControl', { ...pause, ...(leavesBy !== undefined && { leavesBy }) });
}

type PauseFields = Pick<BridgeControlFile, 'now' | 'note' | 'until' | 'untilUptimeSec'>;

function fieldsOf(change: PauseChange, earlier: PauseFields): PauseFields {
  const { now, note = earlier.note, forMs } = change;
  const { until, untilUptimeSec } = forMs === undefined ? earlier : pauseEndIn(forMs);
  return {
    ...(now === true && { now }),
    ...(note !== undefined && { note }),
    ...(until !== undefined && { until }),
    ...(untilUptimeSec !== undefined && { untilUptimeSec }),
  };
}

/**
 * Returns the fields of the current pause that a new pause may inherit. A pause that `reelhost leave` has set yields
 * none, because the owner's new pause must outlast that command.
 */
function pauseInForce(stateDir: string): PauseFields {
  const { code, note } = readGate(stateDir);
  if (code !== 'owner' || note === LEAVE_NOTE) return {};
  return JSON.parse(readHostFile(stateDir, 'bridgeControl')) as BridgeControlFile;
}
