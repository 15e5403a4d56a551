/** Between two brokers of a living `reelhost up`, jobs go on. A command must not take that host for idle or absent. */
import { setTimeout as wait } from 'node:timers/promises';
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import { type PathOptions, type RunningHost, runningHost } from '../../config/paths.js';
import { withoutBroker } from '../../core/host-reach.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { formatDuration } from '../../terminal/amounts.js';
import { canRedraw, remark } from '../../terminal/terminal.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import { isUpAlive, readUpStatus } from '../state-dir/status-file.js';

/** Twice the default of `max_pause_ms`. */
const NEXT_BROKER_WITHIN_MS = 60_000;
const TELL_AFTER_MS = 2_000;
/** When a command says that it waits for a host that is slow. */
export const NOTE_AFTER_MS = 5_000;
const LOOK_EVERY_MS = 100;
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

/** A host, and how long a command waits for its next broker. */
export interface AskOptions extends PathOptions {
  /** The command was told to wait, and so has no limit. */
  readonly wait?: boolean | undefined;
  /** The command goes on to submit jobs, and so waits as long as `submit` does. */
  readonly submits?: boolean | undefined;
  /** Replaces the limit. */
  readonly brokerWithinMs?: number | undefined;
  readonly waitLimit?: WaitLimit | undefined;
}

/**
 * Asks again as long as the broker is away and `up` lives. So an answer that `isAway` means that no host runs.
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
    if (waitedMs >= TELL_AFTER_MS) {
      noteBrokerError(host.stateDir);
      noteBrokerWait(AWAY);
    }
    await wait(LOOK_EVERY_MS);
  }
}

/** A command may use several connections, but it has only one standard error. */
let hasNoted = false;
let hasNotedError = false;

/** Says why this command waits for its broker, unless it has said so before. */
export function noteBrokerWait(why: string, note: (text: string) => void = remark): void {
  if (!hasNoted) printWait(why, note);
}

/** Prints the error with which the broker has exited, once. It may follow a note that could not name a cause yet. */
export function noteBrokerError(stateDir: string, note: (text: string) => void = remark): void {
  // What a job prints may go to a gateway.
  if (hasNotedError || enclosingJob() !== undefined) return;
  const up = readUpStatus(stateDir);
  const broker = up?.parts.find(({ name }) => name === 'broker');
  // While a new process starts, or after an orderly exit, the last error may be out of date.
  if (up === null || broker?.phase !== 'waiting' || !broker.lastExit?.code || !broker.lastError) return;
  if (!isUpAlive(up)) return;
  hasNotedError = true;
  printWait(`the broker cannot start: ${broker.lastError}`, note);
}

function printWait(why: string, note: (text: string) => void): void {
  hasNoted = true;
  // A progress line may be in the way.
  if (canRedraw(process.stderr)) process.stderr.write('\r\u001b[K');
  note(`${why}; waiting for it`);
}

/** Whether a command that submits still waits, because a living `up` has not given up on starting its broker. */
export function awaitsBroker(stateDir: string, waitedMs: number): boolean {
  const up = readUpStatus(stateDir);
  if (waitedMs >= MAX_DISK_WAIT_MS || up === null || !isUpAlive(up)) return false;
  return up.parts.some(({ name, phase }) => name === 'broker' && phase !== 'failed' && phase !== 'stopped');
}

/** False once its last part has stopped: `up` then only waits for its last notification, which may run a command. */
export function isUpRunning(stateDir: string): boolean {
  const up = readUpStatus(stateDir);
  if (up === null || !isUpAlive(up)) return false;
  return up.stopping !== true || up.parts.some(({ phase }) => phase !== 'stopped');
}

export function brokerAway(): CommandError {
  return new CommandError(ExitCode.unhealthy, `cannot tell what runs: ${AWAY}; see: reelhost status`);
}
