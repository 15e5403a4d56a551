/** Tells in one sentence whether this host may work now. */
import type { WorkGate } from '@reelhost/daemon/work-gate';
import { formatMoment } from '../terminal/amounts.js';

/** `paused until 18:00: it works Mon-Fri 18:00-08:00 only`. */
export function describeGate({ isOpen, code, note, until }: WorkGate): string {
  if (isOpen) return 'may run now';
  const end = until === null ? '' : ` until ${formatMoment(new Date(until))}`;
  const why = code === 'owner' ? (note ?? (until === null ? '"reelhost resume" ends it' : null)) : note;
  return `paused${end}${why === null ? '' : `: ${why}`}`;
}
