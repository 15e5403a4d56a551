/** Stops an executor on SIGTERM and SIGINT, and when the parent at the other end of standard input is gone. */
import { spawn } from 'node:child_process';
import { closeSync, fstatSync, openSync } from 'node:fs';
import type { EventListener, Executor } from './executor.js';
import { hostSettings } from './host-settings.js';
import { unrefOpenClients } from './open-clients.js';

/**
 * A shell script that exits with 0 at the end of its input. It ignores stop signals, because a signal to the whole
 * process group is meant for the executor.
 */
const READ_TO_END = "trap '' HUP INT TERM; while read -r _; do :; done";

/**
 * Signals within this time count as one, because a launcher such as `node --watch` forwards the signal that the
 * terminal has also sent.
 */
const SAME_SIGNAL_MS = 500;
/** How long cleanup code may take before the executor warns that its process is still there. */
const LINGERING_MS = 3_000;

let isHandedOver = false;

/**
 * Starts the executor, and resolves when it has stopped.
 * @throws BrokerError when the broker refuses the executor for good
 */
export async function runWithProcess(executor: Executor, event: EventListener): Promise<void> {
  let stoppedAt: number | undefined;
  const stop = (signal?: NodeJS.Signals): void => {
    if (stoppedAt === undefined) {
      stoppedAt = performance.now();
      if (signal === 'SIGINT') ignoreRepeatedInterrupt();
      void executor.stop();
    } else if (!isRepeat(signal, performance.now() - stoppedAt)) void executor.stop({ graceMs: 0 });
  };
  let isStoppedByInput = false;
  const parentGone = (): void => {
    if (stoppedAt !== undefined) return;
    isStoppedByInput = true;
    stop();
  };
  // Watch standard input only in the main thread, because a worker thread's `process.stdin` is a separate, empty
  // stream.
  const isWatched = process.getBuiltinModule('node:worker_threads').isMainThread && (isHandedOver || isPipe(0));
  // Hand standard input over to a shell, which watches for its end and leaves this process with /dev/null. Do so only
  // under `reelhost up`, because elsewhere the program may want to read it, and only if it has not begun to read.
  if (isWatched && hostSettings().name !== undefined && process.stdin.readableFlowing === null) handOverStdin();
  process.on('SIGTERM', stop).on('SIGINT', stop);
  // Ignore SIGHUP under `reelhost up`, where the executor has no terminal that could hang up. systemd sends SIGHUP
  // along with SIGTERM, and it would kill the process in the middle of its graceful stop.
  const ignore = (): void => undefined;
  if (hostSettings().name !== undefined) process.on('SIGHUP', ignore);
  if (isWatched) {
    process.stdin.on('end', parentGone).on('error', parentGone).resume();
    // Call `unref()` if the stream has it, so that watching standard input does not keep the process alive.
    (process.stdin as unknown as { unref?: () => void }).unref?.();
  }
  try {
    executor.start().catch(() => undefined);
    await executor.finished;
    // Log last that the end of standard input caused the stop, because `reelhost status` shows the last line of an
    // executor that has exited.
    if (isStoppedByInput) event('executor.input_ended', {});
  } finally {
    process.off('SIGTERM', stop).off('SIGINT', stop).off('SIGHUP', ignore);
    if (isWatched) process.stdin.off('end', parentGone).off('error', parentGone).pause();
    unrefOpenClients();
    setTimeout(() => event('executor.lingering', {}), LINGERING_MS).unref();
  }
}

/**
 * Whether a signal only duplicates the first one. A second SIGTERM under `up` never does, because `reelhost stop --now`
 * deliberately sends two in quick succession.
 */
function isRepeat(signal: NodeJS.Signals | undefined, sinceFirstMs: number): boolean {
  return sinceFirstMs < SAME_SIGNAL_MS && !(signal === 'SIGTERM' && hostSettings().name !== undefined);
}

/**
 * Ignores SIGINT briefly. An idle executor may stop before a duplicate of the signal arrives, which would then kill the
 * process during its cleanup.
 */
function ignoreRepeatedInterrupt(): void {
  const ignore = (): void => undefined;
  process.on('SIGINT', ignore);
  setTimeout(() => process.off('SIGINT', ignore), SAME_SIGNAL_MS).unref();
}

/**
 * Puts /dev/null on standard input, so that no child process blocks on reading the supervisor's pipe. Node cannot
 * duplicate a descriptor, so a shell inherits the pipe and watches it. `process.stdin` ends when that shell sees the
 * pipe close. If there is no shell, this function changes nothing.
 */
function handOverStdin(): void {
  const shell = spawn('/bin/sh', ['-c', READ_TO_END, 'reelhost-stdin'], {
    cwd: '/',
    env: {},
    stdio: [0, 'ignore', 'ignore'],
  });
  shell.on('error', () => undefined).unref();
  if (shell.pid === undefined) return;
  closeSync(0);
  // /dev/null becomes descriptor 0, because `open` returns the lowest free number.
  openSync('/dev/null', 'r');
  isHandedOver = true;
  // Stop `process.stdin` from reading. It still treats descriptor 0 as a pipe, and libuv aborts the process if it must
  // poll /dev/null.
  process.stdin._read = () => undefined;
  shell.once('exit', (code) => code === 0 && process.stdin.push(null));
}

/** Whether a descriptor is a pipe or socket, whose other end a parent can hold, unlike a file or a terminal. */
function isPipe(descriptor: number): boolean {
  try {
    const stat = fstatSync(descriptor);
    return stat.isSocket() || stat.isFIFO();
  } catch {
    return false;
  }
}
