/** The work gate, as the commands and `up` use it. */
import { writeHostFile } from '@reelhost/daemon/host-files';
import { pauseEndIn } from '@reelhost/daemon/internal';
import { isPausedNow, readGate, type WorkGate } from '@reelhost/daemon/work-gate';
import { formatMoment } from '../terminal/amounts.js';

/** `paused until 18:00: it works Mon-Fri 18:00-08:00 only`. */
export function describeGate({ isOpen, code, note, until }: WorkGate): string {
  if (isOpen) return 'may run now';
  const end = until === null ? '' : ` until ${formatMoment(new Date(until))}`;
  const why = code === 'owner' ? (note ?? (until === null ? '"reelhost resume" ends it' : null)) : note;
  return `paused${end}${why === null ? '' : `: ${why}`}`;
}

/** Turns `pause --now` into a plain pause, so that suspended jobs can finish. @throws the error of the file system */
export function continueSuspended(stateDir: string): void {
  const gate = readGate(stateDir);
  if (!isPausedNow(gate)) return;
  writeHostFile(stateDir, 'bridgeControl', {
    schema: 'reelhost.bridge-control/1',
    paused: true,
    note: gate.note ?? undefined,
    ...(gate.until !== null && { ...pauseEndIn(Date.parse(gate.until) - Date.now()), until: gate.until }),
    requestedAt: new Date().toISOString(),
  });
}
