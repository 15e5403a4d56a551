/**
 * Waits while `reelhost up` restarts the broker. Jobs keep running meanwhile, so a command must not treat the host as
 * idle or absent.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import { type PathOptions, type RunningHost, runningHost } from '../../config/paths.js';
import { withoutBroker } from '../../core/host-reach.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { formatDuration } from '../../terminal/amounts.js';
import { canRedraw, printNotice } from '../../terminal/terminal.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import { isUpAlive, readUpStatus } from '../state-dir/status-file.js';

/** The default wait for the broker to restart. It is twice the default maximum backoff, `[restart] max_pause_ms`. */
const NEXT_BROKER_WITHIN_MS = 60_000;
const RESTART_NOTE_AFTER_MS = 2_000;
/** After this long, a command prints that it is waiting for a slow host. */
export const NOTE_AFTER_MS = 5_000;
const POLL_MS = 100;
export const AWAY = 'the host runs, but its broker does not answer';

/** The `--timeout` of a command that waits for jobs. It counts from the first wait, for a broker or for a job. */
export class WaitLimit {
  #endsAt: number | undefined;

  constructor(private readonly ms: number) {}

  leftMs(): number {
    this.#endsAt ??= performance.now() + this.ms;
    return Math.max(0, this.#endsAt - performance.now());
  }

  timedOut(detail: string): CommandError {
    return new CommandError(ExitCode.timedOut, `timed out after ${formatDuration(this.ms)}; ${detail}`);
  }
}

/** Selects a host, and sets how long a command waits for that host's broker to restart. */
export interface AskOptions extends PathOptions {
  /** The user asked the command to wait, so the default time limit does not apply. */
  readonly wait?: boolean | undefined;
  /** The command will submit jobs, so it waits up to `MAX_DISK_WAIT_MS` while `up` has not given up on the broker. */
  readonly submits?: boolean | undefined;
  /** Overrides the time limit for the wait for a broker. */
  readonly brokerWithinMs?: number | undefined;
  readonly waitLimit?: WaitLimit | undefined;
}

/**
 * Calls `ask` until the broker is available, for as long as `up` is running. `isAway` says whether an answer means that
 * the broker is unavailable. Such an answer is returned only if no host runs.
 * @throws CommandError unhealthy if no broker comes in time, timedOut at the end of `waitLimit`
 */
export async function askAcrossRestarts<T>(
  options: AskOptions,
  ask: (host: RunningHost) => Promise<T>,
  isAway: (answer: T) => boolean,
): Promise<T> {
  const withinMs = options.brokerWithinMs ?? (options.wait === true ? Number.POSITIVE_INFINITY : NEXT_BROKER_WITHIN_MS);
  const beganAt = performance.now();
  for (;;) {
    const host = runningHost(options);
    const answer = await ask(host);
    if (!isAway(answer)) return answer;
    const waitedMs = performance.now() - beganAt;
    const isLate = waitedMs >= withinMs && !(options.submits === true && awaitsBroker(host.stateDir, waitedMs));
    const action = withoutBroker({ wants: 'know', isUpRunning: isUpRunning(host.stateDir), ownHost: 'none', isLate });
    if (action === 'no host') return answer;
    if (action === 'broker away') throw brokerAway();
    if (options.waitLimit?.leftMs() === 0) throw options.waitLimit.timedOut(AWAY);
    if (waitedMs >= RESTART_NOTE_AFTER_MS) {
      noteBrokerError(host.stateDir);
      noteBrokerWait(AWAY);
    }
    await wait(POLL_MS);
  }
}

/** Whether the notice about the wait was printed. It is global, so that several connections print it only once. */
let hasNoted = false;
let hasNotedError = false;

/** Says why this command waits for its broker, unless it has said so before. */
export function noteBrokerWait(why: string, note: (text: string) => void = printNotice): void {
  if (!hasNoted) printWait(why, note);
}

/** Prints the error with which the broker has exited, once. It does so even after a general notice about the wait. */
export function noteBrokerError(stateDir: string, note: (text: string) => void = printNotice): void {
  // Print nothing inside a job, because a job's output may go to a gateway, which should not see the host's errors.
  if (hasNotedError || enclosingJob() !== undefined) return;
  const up = readUpStatus(stateDir);
  const broker = up?.parts.find(({ name }) => name === 'broker');
  // Print the error only between a crash and the restart, because at other times it may be out of date.
  if (up === null || broker?.phase !== 'waiting' || !broker.lastExit?.code || !broker.lastError) return;
  if (!isUpAlive(up)) return;
  hasNotedError = true;
  printWait(`the broker cannot start: ${broker.lastError}`, note);
}

function printWait(why: string, note: (text: string) => void): void {
  hasNoted = true;
  // Erase the progress line, if there is one.
  if (canRedraw(process.stderr)) process.stderr.write('\r\u001b[K');
  note(`${why}; waiting for it`);
}

/** Whether a submitting command should keep waiting, because `up` is alive and has not given up on its broker. */
export function awaitsBroker(stateDir: string, waitedMs: number): boolean {
  const up = readUpStatus(stateDir);
  if (waitedMs >= MAX_DISK_WAIT_MS || up === null || !isUpAlive(up)) return false;
  return up.parts.some(({ name, phase }) => name === 'broker' && phase !== 'failed' && phase !== 'stopped');
}

/**
 * Whether `up` is running. A stopping `up` no longer counts once all its components have stopped, although its process
 * may live on until the command of its last notification has ended.
 */
export function isUpRunning(stateDir: string): boolean {
  const up = readUpStatus(stateDir);
  if (up === null || !isUpAlive(up)) return false;
  return up.stopping !== true || up.parts.some(({ phase }) => phase !== 'stopped');
}

export function brokerAway(): CommandError {
  return new CommandError(ExitCode.unhealthy, `cannot tell what runs: ${AWAY}; see: reelhost status`);
}
