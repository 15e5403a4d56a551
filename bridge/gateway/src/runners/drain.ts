/** Reads a runner's `drain`. The runner sends durations, so its clock does not matter. */
import { printable, type RunnerMessage } from '@reelhost/reelbolt-protocol';
import type { Drain } from '../core/causes.js';
import { short } from '../core/fleet.js';

const MAX_CODE_LENGTH = 40;
const MAX_NOTE_LENGTH = 200;

type Payload = Extract<RunnerMessage, { readonly type: 'drain' }>['payload'];

/**
 * Converts a `drain` payload to absolute times. If it has no `ageSec`, as from ReelBolt's runners, the drain begins
 * now.
 */
export function drainOf({ reason, cause, ageSec = 0, remainingSec, note }: Payload, now: number): Drain {
  const at = (offsetSec: number): string => new Date(now + offsetSec * 1_000).toISOString();
  return {
    code: printable(short(cause ?? reason, MAX_CODE_LENGTH)),
    since: at(-ageSec),
    until: remainingSec === undefined ? null : at(remainingSec),
    note: note ? printable(short(note, MAX_NOTE_LENGTH)) : null,
  };
}
