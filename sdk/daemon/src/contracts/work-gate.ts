/**
 * May this host work now, and why not? Everything that takes or runs work asks here: the bridge, the executors and the
 * commands.
 *
 * Two files in the state directory decide. `bridge.control.json` is the owner's own pause, and it survives a restart.
 * `guest.status.json` is what `reelhost up` concludes from the `[guest]` rules; it counts only while that process lives.
 * An unreadable file changes nothing.
 */

import { isEarlierBoot } from '../platform/boot.js';
import { isProcessAlive } from '../platform/processes.js';
import { type GuestCode, type GuestStatusFile, type HOST_FILES, MAX_NOTE_CHARS, readHostFile } from './host-files.js';

const POLL_MS = 500;

/** The answer. All but `isOpen` means something only while the gate is closed. */
export interface WorkGate {
  readonly isOpen: boolean;
  /** `owner`: somebody has paused it by hand. */
  readonly code: 'owner' | GuestCode | null;
  /** The note of the owner, or the reason as a part of a sentence. */
  readonly note: string | null;
  /** When it opens by itself, if that is known; RFC 3339. */
  readonly until: string | null;
  /** Running programs stop until the gate opens. Otherwise they finish. */
  readonly holdsRunning: boolean;
}

export const OPEN_GATE: WorkGate = { isOpen: true, code: null, note: null, until: null, holdsRunning: false };

/** Reads the text of the owner's file. Null: it is none. A pause whose end has passed does not count. */
export function readPause(text: string, wallMs: number): WorkGate | null {
  const value = objectIn(text);
  if (value === null || typeof value['paused'] !== 'boolean') return null;
  const note = typeof value['note'] === 'string' ? value['note'].slice(0, MAX_NOTE_CHARS) : null;
  const until = typeof value['until'] === 'string' ? value['until'] : null;
  const isOver = until !== null && Date.parse(until) <= wallMs;
  if (!value['paused'] || isOver) return OPEN_GATE;
  return { isOpen: false, code: 'owner', note, until, holdsRunning: value['now'] === true };
}

/** The owner wants the CPUs at once (`reelhost pause --now`): local jobs are suspended, gateway jobs are handed back. */
export function isPausedNow({ code, holdsRunning }: WorkGate): boolean {
  return code === 'owner' && holdsRunning;
}

/** Reads the file of the `[guest]` rules; null when no living process has written it. */
export function readGuest(stateDir: string): GuestStatusFile | null {
  const value = objectIn(textOf(stateDir, 'guestStatus') ?? '') as GuestStatusFile | null;
  if (value?.schema !== 'reelhost.guest-status/1') return null;
  return isProcessAlive(value.pid) && !isEarlierBoot(value.boot) ? value : null;
}

/** The gate as it is now. An unreadable pause counts as none. */
export function readGate(stateDir: string, wallMs: number = Date.now()): WorkGate {
  const pause = readPause(textOf(stateDir, 'bridgeControl') ?? '', wallMs) ?? OPEN_GATE;
  return pause.isOpen ? guestGate(stateDir) : pause;
}

function guestGate(stateDir: string): WorkGate {
  const guest = readGuest(stateDir);
  if (guest === null || guest.closed === null) return OPEN_GATE;
  const { code, reason: note, until } = guest.closed;
  return { isOpen: false, code, note, until, holdsRunning: guest.rules.running_work === 'pause' };
}

/**
 * Looks twice a second. Watching the folder would wake the process with every write of the journal. `onBad` is called
 * once for each unreadable version of the owner's file.
 */
export function watchGate(
  stateDir: () => string | undefined,
  onChange: (gate: WorkGate) => void,
  onBad: () => void = () => undefined,
): { current(): WorkGate; close(): void } {
  let gate = OPEN_GATE;
  let pause = OPEN_GATE;
  let badText: string | null = null;
  const look = (): void => {
    const folder = stateDir();
    if (folder === undefined) return;
    const text = textOf(folder, 'bridgeControl');
    const read = text === null ? OPEN_GATE : readPause(text, Date.now());
    if (read === null && text !== badText) onBad();
    badText = read === null ? text : null;
    pause = read ?? pause;
    const next = pause.isOpen ? guestGate(folder) : pause;
    const isSame = JSON.stringify(next) === JSON.stringify(gate);
    gate = next;
    if (!isSame) onChange(gate);
  };
  look();
  const timer = setInterval(look, POLL_MS);
  timer.unref();
  return { current: () => gate, close: () => clearInterval(timer) };
}

function textOf(stateDir: string, name: keyof typeof HOST_FILES): string | null {
  try {
    return readHostFile(stateDir, name);
  } catch {
    return null;
  }
}

function objectIn(text: string): Readonly<Record<string, unknown>> | null {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : null;
  } catch {
    return null;
  }
}
