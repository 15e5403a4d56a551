/**
 * Ends a job as interrupted, not failed, if a shutdown may have ended one of its programs. A service manager signals
 * the programs together with their executor, so they may exit through no fault of the job before the executor's grace
 * period is over. It also lets a program take longer to save its work than an aborted handler may take to end.
 */
import { basename } from 'node:path';

/** How a program has ended. */
export interface ProgramExit {
  readonly exitCode: number | null;
  readonly signal: string | null;
}

/** The exit code with which a shell, or a program that follows its convention, reports SIGTERM. */
const TERMINATED = 143;
/** ffmpeg catches SIGTERM, closes its unfinished output, and exits with this code. */
const FFMPEG_SIGNALLED = 255;

/**
 * When to interrupt a job. `now` ends its grace period. `on_failure` lets the handler go on, and interrupts the job
 * only if the handler fails.
 */
export type InterruptWhen = 'now' | 'on_failure';

/** Each job's interrupt function. The key is its abort signal, which reaches all code that starts a program for it. */
const interrupters = new WeakMap<AbortSignal, (when: InterruptWhen) => boolean>();

const saves = new WeakMap<AbortSignal, Promise<void>>();

/** If the job is aborted, its handler's time to end begins only once `over` has resolved, which it must do in time. */
export function allowToSave(jobSignal: AbortSignal, over: Promise<void>): void {
  saves.set(jobSignal, over);
}

/** Returns the promise that {@link allowToSave} has registered for the job. */
export function saveOf(jobSignal: AbortSignal): Promise<void> | undefined {
  return saves.get(jobSignal);
}

/** Whether a program's exit code or signal looks as if a shutdown's signal has ended it. */
export function endedByStopSignal(program: string, { exitCode, signal }: ProgramExit): boolean {
  if (signal === 'SIGTERM' || signal === 'SIGHUP' || exitCode === TERMINATED) return true;
  return exitCode === FFMPEG_SIGNALLED && basename(program) === 'ffmpeg';
}

/**
 * If the job's executor is stopping, interrupts the job, which fires `jobSignal`.
 * @returns whether the executor is stopping and the job's handler still runs
 */
export async function interruptIfStopping(jobSignal: AbortSignal, when: InterruptWhen = 'now'): Promise<boolean> {
  // Node may report a child's exit before a signal that this process has received at the same moment.
  await new Promise((resolve) => setImmediate(resolve));
  return interrupters.get(jobSignal)?.(when) ?? false;
}

/** Registers what {@link interruptIfStopping} does for a job. */
export function onInterruption(jobSignal: AbortSignal, interrupt: (when: InterruptWhen) => boolean): void {
  interrupters.set(jobSignal, interrupt);
}
