/**
 * Decides whether this host may work now, and if not, why. The bridge, the executors and the commands all use this
 * gate.
 *
 * Two sources are combined. `bridge.control.json` is the owner's own pause, and it survives a restart.
 * `guest.status.json` is what `reelhost up` concludes from the `[guest]` rules; it counts only while that process
 * lives. New work is refused if either source closes the gate. Running work is suspended if either requires that,
 * unless `up.status.json` says that the host is stopping. An unreadable file changes nothing. A gateway's operator is a
 * third source, which that gateway enforces.
 */

import { type FSWatcher, watch } from 'node:fs';
import { type GuestCode, type GuestStatusFile, HOST_FILES, MAX_NOTE_CHARS, readHostFile } from '../host/host-files.js';
import { isEarlierBoot } from '../platform/boot.js';
import { hasProcessEnded, isProcessAlive } from '../platform/processes.js';
import { NAMED_PAUSE_PREFIX, type NamedPause } from './named-pauses.js';
import { recordEnd, remainingUntil, type TimedPause } from './pause-end.js';

const GATE_FILES = [HOST_FILES.bridgeControl, HOST_FILES.guestStatus, HOST_FILES.upStatus, NAMED_PAUSE_PREFIX];
const POLL_MS = 500;
const BUSY_MS = 250;
/**
 * The longest wait between two checks of a pause that can end by itself. Timers stand still while the computer sleeps,
 * so one long timer would end the pause too late.
 */
const RECHECK_MS = 10_000;

/** Whether the host may work. The fields besides `isOpen` matter only while `isOpen` is false. */
export interface WorkGate {
  readonly isOpen: boolean;
  /**
   * Why the host may not work: `owner` for the owner's pause, or else the code of a `[guest]` rule. If both apply, the
   * code is `owner`, and `note` and `until` describe the owner's pause.
   */
  readonly code: 'owner' | GuestCode | null;
  /** The note of the owner's pause, or the reason of the `[guest]` rule, worded as a part of a sentence. */
  readonly note: string | null;
  /** When the pause or the `[guest]` rule ends by itself, if that is known; RFC 3339. */
  readonly until: string | null;
  /** Running programs are suspended until the host may work again. Otherwise they finish. */
  readonly holdsRunning: boolean;
  /**
   * The `[guest]` rule that suspends running work, if the owner's pause alone would let that work finish.
   */
  readonly heldBy?: GuestCode;
  /** The time until which `reelhost leave` waits for the gateway's jobs. Those jobs are not suspended. */
  readonly leavesBy?: string;
}

export const OPEN_GATE: WorkGate = { isOpen: true, code: null, note: null, until: null, holdsRunning: false };

/**
 * Parses the owner's pause file, and returns null if the text is invalid. A pause whose end has passed does not count.
 */
export function readPause(text: string, wallMs: number): WorkGate | null {
  const value = objectIn(text);
  if (value === null || typeof value['paused'] !== 'boolean') return null;
  const note = typeof value['note'] === 'string' ? value['note'].slice(0, MAX_NOTE_CHARS) : null;
  const until = typeof value['until'] === 'string' ? value['until'] : null;
  const isOver = until !== null && Date.parse(until) <= wallMs;
  if (!value['paused'] || isOver) return OPEN_GATE;
  const leaving = typeof value['leavesBy'] === 'string' && { leavesBy: value['leavesBy'] };
  return { isOpen: false, code: 'owner', note, until, holdsRunning: value['now'] === true, ...leaving };
}

/** Whether `reelhost pause --now` is in effect, under which running jobs are suspended or handed back. */
export function isPausedNow({ code, holdsRunning, heldBy }: WorkGate): boolean {
  return code === 'owner' && holdsRunning && heldBy === undefined;
}

/** Reads the file of the `[guest]` rules; null when no living process has written it. */
export function readGuest(stateDir: string): GuestStatusFile | null {
  const value = objectIn(textOf(stateDir, 'guestStatus') ?? '') as GuestStatusFile | null;
  if (value?.schema !== 'reelhost.guest-status/1') return null;
  return isProcessAlive(value.pid) && !isEarlierBoot(value.boot) ? value : null;
}

/** Reads whether the host may work now. An unreadable pause file counts as no pause. */
export function readGate(stateDir: string, wallMs: number = Date.now()): WorkGate {
  const pause = currentPause(stateDir, textOf(stateDir, 'bridgeControl') ?? '', wallMs) ?? OPEN_GATE;
  return withOtherSources(stateDir, pause);
}

function withOtherSources(stateDir: string, pause: WorkGate): WorkGate {
  const gate = withGuestRules(pause, readGuest(stateDir));
  if (!gate.holdsRunning || !isHostStopping(stateDir)) return gate;
  // Suspend nothing while the host stops, because the stop would wait for a suspended job for ever.
  return { isOpen: false, code: gate.code, note: gate.note, until: gate.until, holdsRunning: false };
}

function withGuestRules(pause: WorkGate, guest: GuestStatusFile | null): WorkGate {
  if (guest === null || guest.closed === null) return pause;
  const { code, reason: note, until } = guest.closed;
  const holdsRunning = guest.rules.running_work === 'pause';
  if (pause.isOpen) return { isOpen: false, code, note, until, holdsRunning };
  return holdsRunning && !pause.holdsRunning ? { ...pause, holdsRunning, heldBy: code } : pause;
}

/** Whether `up` is stopping. A status file that an ended `up` has left behind is ignored. */
function isHostStopping(stateDir: string): boolean {
  const { stopping, pid, mark, boot } = objectIn(textOf(stateDir, 'upStatus') ?? '') ?? {};
  if (stopping !== true || typeof pid !== 'number') return false;
  return (
    !isEarlierBoot(boot as string | null | undefined) && !hasProcessEnded(pid, typeof mark === 'string' ? mark : null)
  );
}

function currentPause(stateDir: string, text: string, wallMs: number): WorkGate | null {
  const pause = readPause(text, wallMs);
  const timed = timedPauseIn(text);
  if (pause === null || pause.isOpen || timed === null) return pause;
  const until = remainingUntil(stateDir, timed, wallMs);
  return until === null ? OPEN_GATE : { ...pause, until };
}

/** For the broker: records that a timed pause is over. If that fails, the next call tries again. */
export function recordPauseEnd(stateDir: string): void {
  const timed = timedPauseIn(textOf(stateDir, 'bridgeControl') ?? '');
  try {
    if (timed !== null && remainingUntil(stateDir, timed, Date.now()) === null) recordEnd(stateDir, timed);
  } catch {
    // Ignore the failure. Without the record, the pause can only come back after a reboot with a clock that is too
    // early.
  }
}

function timedPauseIn(text: string): TimedPause | null {
  const { until, untilUptimeSec, requestedAt } = objectIn(text) ?? {};
  if (typeof until !== 'string' || typeof requestedAt !== 'string') return null;
  return { until, requestedAt, ...(typeof untilUptimeSec === 'number' && { untilUptimeSec }) };
}

/** Calls `onChange` when the gate changes, and `onBad` once for each invalid version of the owner's pause file. */
export function watchGate(
  stateDir: () => string | undefined,
  onChange: (gate: WorkGate) => void,
  onBad: () => void = () => undefined,
): { current(): WorkGate; close(): void } {
  let gate = OPEN_GATE;
  let pause = OPEN_GATE;
  let badText: string | null = null;
  const close = watchGateFiles(stateDir, (folder) => {
    const text = textOf(folder, 'bridgeControl');
    const read = text === null ? OPEN_GATE : currentPause(folder, text, Date.now());
    if (read === null && text !== badText) onBad();
    badText = read === null ? text : null;
    pause = read ?? pause;
    const next = withOtherSources(folder, pause);
    const isSame = JSON.stringify(next) === JSON.stringify(gate);
    gate = next;
    if (!isSame) onChange(gate);
    return gate;
  });
  return { current: () => gate, close };
}

/**
 * Calls `read` now and whenever the gate may have changed. Returns a function that stops the watching. If `read` also
 * returns named pauses, it is called when one of them ends.
 *
 * inotify has to watch the whole state directory, because the gate's files may be absent, and each write replaces them.
 * It then also reports every write to the journal. To limit that cost, an event for any other file turns inotify off
 * for {@link BUSY_MS}. Without inotify, this function polls.
 */
export function watchGateFiles(
  stateDir: () => string | undefined,
  read: (folder: string) => WorkGate & { readonly named?: readonly NamedPause[] },
): () => void {
  let watcher: FSWatcher | undefined;
  let timer: NodeJS.Timeout | undefined;
  let isClosed = false;
  const checkIn = (ms: number | null): void => {
    clearTimeout(timer);
    if (ms !== null && !isClosed) timer = setTimeout(check, ms).unref();
  };
  const unwatch = (): void => {
    watcher?.close();
    watcher = undefined;
  };
  const onEvent = (name: string | null): void => {
    if (GATE_FILES.some((file) => name?.startsWith(file))) return check();
    unwatch();
    checkIn(BUSY_MS);
  };
  function check(): void {
    const folder = stateDir();
    if (folder === undefined) return checkIn(POLL_MS);
    // Start watching before the read, so that no write is missed.
    watcher ??= watchFolder(folder, onEvent);
    const gate = read(folder);
    const ends = (gate.named ?? []).flatMap(({ until }) => (until === null ? [] : checkDelayMs(until)));
    const delayMs = Math.min(recheckMs(gate) ?? Number.POSITIVE_INFINITY, ...ends);
    checkIn(watcher === undefined ? POLL_MS : Number.isFinite(delayMs) ? delayMs : null);
  }
  check();
  return () => {
    isClosed = true;
    unwatch();
    checkIn(null);
  };
}

/**
 * Watches a folder with inotify. Returns undefined if the folder or inotify is missing, and outside Linux, where events
 * can be late or lost.
 */
function watchFolder(folder: string, onEvent: (name: string | null) => void): FSWatcher | undefined {
  if (process.platform !== 'linux') return undefined;
  try {
    return watch(folder, { persistent: false }, (_, name) => onEvent(name)).on('error', () => onEvent(null));
  } catch {
    return undefined;
  }
}

/**
 * Returns the delay until the next check, or null if only a write can change the gate. A gate opens without a write
 * when a pause expires, or when `reelhost up`, which applies the `[guest]` rules, dies.
 */
function recheckMs({ isOpen, code, until, heldBy }: WorkGate): number | null {
  if (isOpen || (code === 'owner' && until === null && heldBy === undefined)) return null;
  return checkDelayMs(until);
}

function checkDelayMs(until: string | null): number {
  const leftMs = Date.parse(until ?? '') - Date.now();
  return leftMs > -RECHECK_MS ? Math.min(Math.max(leftMs, BUSY_MS), RECHECK_MS) : RECHECK_MS;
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
