/**
 * Handles the signals that ask a daemon to stop: SIGTERM, SIGINT, and SIGHUP, which a closing terminal sends. A daemon
 * started with `nohup` ignores SIGHUP.
 *
 * A closed terminal must not crash the process either. At its end, Node restores the settings of the terminal it
 * started on and aborts when that fails, so the descriptors of a lost terminal are closed first.
 */
import { closeSync, fstatSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { isatty } from 'node:tty';

const STOP_SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;
/** systemd ends a login with SIGTERM and SIGHUP at once, and the kernel may deliver them in either order. */
const SAME_REQUEST_MS = 250;

/**
 * Calls `stop` for each signal that asks this process to end. A second call means a forced stop. SIGHUP never forces a
 * stop, because a closing terminal causes two, one from the system and one from the shell. Neither does a SIGTERM that
 * comes together with it. While `isReload` returns true, SIGHUP is left to the caller's own listener.
 * @returns a function that removes the listeners
 */
export function onStopSignal(stop: (signal: NodeJS.Signals) => void, isReload?: () => boolean): () => void {
  let mayHangUp = !isHangUpIgnored();
  let hasJustHungUp = false;
  const endPair = (): void => {
    hasJustHungUp = false;
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    if (signal === 'SIGHUP' && (!mayHangUp || isReload?.() === true)) return;
    if (signal === 'SIGTERM' && hasJustHungUp) return endPair();
    hasJustHungUp = signal === 'SIGHUP';
    // `setImmediate` lets a pending SIGTERM be handled first, because after a blocked event loop timers fire before it.
    if (hasJustHungUp) setTimeout(() => setImmediate(endPair), SAME_REQUEST_MS).unref();
    mayHangUp = false;
    stop(signal);
  };
  for (const signal of STOP_SIGNALS) process.on(signal, onSignal);
  // This listener is never removed, because the terminal may be lost at any time.
  process.once('exit', closeLostTerminal);
  return () => {
    for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
  };
}

/**
 * Whether this process was started with SIGHUP ignored. Node resets that at its start, so this checks for indirect
 * signs: the shell names `nohup` in `_`, `nohup` makes a terminal's standard input unreadable, and a parent that
 * ignores the signal has passed this on.
 */
function isHangUpIgnored(): boolean {
  if (basename(process.env['_'] ?? '') === 'nohup') return true;
  const isWriteOnly = /^flags:\s+\d*1$/m.test(processFile('self/fdinfo/0'));
  const [, ignored = '0'] = /^SigIgn:\s+([0-9a-f]+)$/m.exec(processFile(`${process.ppid}/status`)) ?? [];
  return isWriteOnly || (BigInt(`0x${ignored}`) & 1n) === 1n;
}

/** Empty where there is no /proc. */
function processFile(name: string): string {
  try {
    return readFileSync(`/proc/${name}`, 'latin1');
  } catch {
    return '';
  }
}

function closeLostTerminal(): void {
  for (const descriptor of [0, 1, 2]) {
    try {
      if (!isatty(descriptor) && fstatSync(descriptor).isCharacterDevice()) closeSync(descriptor);
    } catch {
      // The descriptor is closed already.
    }
  }
}
