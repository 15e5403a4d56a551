/** The work gate, as the commands use it, and the one writer of the owner's pause. */
import { type BridgeControlFile, readHostFile, writeHostFile } from '@reelhost/daemon/host-files';
import { pauseEndIn } from '@reelhost/daemon/internal';
import { readGate, type WorkGate } from '@reelhost/daemon/work-gate';
import { formatMoment } from '../terminal/amounts.js';

/** Marks the pause that `leave` sets for its own drain, and ends. */
export const LEAVE_NOTE = 'reelhost leave';

/** What is left out stays as the pause in force has it. */
export interface PauseChange {
  /** Whether the pause suspends running jobs, or hands them back. */
  readonly now?: boolean | undefined;
  /** An empty one removes the note. */
  readonly note?: string | undefined;
  readonly forMs?: number | undefined;
}

/** `paused until 18:00: it works Mon-Fri 18:00-08:00 only`. */
export function describeGate({ isOpen, code, note, until }: WorkGate): string {
  if (isOpen) return 'may run now';
  const end = until === null ? '' : ` until ${formatMoment(new Date(until))}`;
  const why = code === 'owner' ? (note ?? (until === null ? '"reelhost resume" ends it' : null)) : note;
  return `paused${end}${why === null ? '' : `: ${why}`}`;
}

/** Sets or changes the owner's pause; null ends it. @throws the error of the file system */
export function writePause(stateDir: string, change: PauseChange | null): void {
  const control: BridgeControlFile = {
    schema: 'reelhost.bridge-control/1',
    paused: change !== null,
    ...(change !== null && changed(pauseInForce(stateDir), change)),
    requestedAt: new Date().toISOString(),
  };
  writeHostFile(stateDir, 'bridgeControl', control);
}

type PauseFields = Pick<BridgeControlFile, 'now' | 'note' | 'until' | 'untilUptimeSec'>;

function changed(earlier: PauseFields, change: PauseChange): PauseFields {
  const { now = earlier.now, note = earlier.note, forMs } = change;
  const { until, untilUptimeSec } = forMs === undefined ? earlier : pauseEndIn(forMs);
  return {
    ...(now === true && { now }),
    ...(note && { note }),
    ...(until !== undefined && { until }),
    ...(untilUptimeSec !== undefined && { untilUptimeSec }),
  };
}

/** The pause of `leave` passes nothing on, because the owner's must outlast it. */
function pauseInForce(stateDir: string): PauseFields {
  const { code, note } = readGate(stateDir);
  if (code !== 'owner' || note === LEAVE_NOTE) return {};
  return JSON.parse(readHostFile(stateDir, 'bridgeControl')) as BridgeControlFile;
}
