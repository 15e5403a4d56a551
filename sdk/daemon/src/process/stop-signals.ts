/**
 * Handles the signals that ask a daemon to stop: SIGTERM, SIGINT, and SIGHUP, which a closing terminal sends. A daemon
 * started with `nohup` ignores SIGHUP.
 *
 * It also closes the descriptors of a lost terminal before the process exits. Node would otherwise try to restore that
 * terminal's settings at exit, and abort when that fails.
 */
import { closeSync, fstatSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { isatty } from 'node:tty';

const STOP_SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;
/**
 * A SIGTERM within this time after a SIGHUP counts as the same stop request. systemd sends both at once when a login
 * ends, and the kernel may deliver them in either order.
 */
const SAME_REQUEST_MS = 250;

/**
 * Calls `stop` for each signal that asks this process to end. A second call means a forced stop. SIGHUP never causes a
 * second call, because a closing terminal sends it twice, through the system and through the shell. A SIGTERM right
 * after a SIGHUP causes none either. While `isReload` returns true, SIGHUP is left to the caller's own listener.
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
    // `setImmediate` lets a pending SIGTERM be handled before `endPair`. After the event loop was blocked, Node runs
    // timers before signal handlers.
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
 * Whether this process was started with SIGHUP ignored. Node resets the signal's handling when it starts, so this
 * checks three indirect signs: the variable `_` names `nohup`, standard input is write-only (as `nohup` leaves it on a
 * terminal), or the parent process ignores SIGHUP.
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
