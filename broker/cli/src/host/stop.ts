/** `reelhost stop`: ends `reelhost up` as Ctrl-C does. The jobs in work are finished first. */
import { setTimeout as wait } from 'node:timers/promises';
import { processMark } from '@reelhost/daemon/processes';
import { CommandError, ExitCode } from '../exit-codes.js';
import { readBridgeStatus } from '../status/bridge-status.js';
import { readBrokerStatus } from '../status/broker-status.js';
import { count, formatDuration } from '../terminal/amounts.js';
import { print, printJson } from '../terminal/terminal.js';
import { readUpStatus, type UpStatus } from '../up/status-file.js';
import { type PathOptions, runningHost } from './paths.js';

const LOOK_EVERY_MS = 100;
/** Longest time until `up` shows that it stops. */
const HEARD_WITHIN_MS = 5_000;

/** The options of `stop`. */
export interface StopOptions extends PathOptions {
  readonly wait?: boolean;
  /** Do not finish the jobs in work. */
  readonly now?: boolean;
  readonly json?: boolean;
}

/** Asks the host to stop; with `wait` returns when it is gone. */
export async function stop(options: StopOptions): Promise<number> {
  const { stateDir, socket, hint } = runningHost(options);
  const up = readUpStatus(stateDir);
  if (up === null || !isAlive(up)) throw await notRunning(socket, hint);
  const beganAt = Date.now();
  const held = (await readBridgeStatus(stateDir)).jobs.filter(({ ending }) => !ending).length;
  // A second signal would not wait for the jobs.
  if (!isStopping(up)) signal(up);
  if (options.now === true) {
    const until = Date.now() + HEARD_WITHIN_MS;
    while (isAlive(up) && !isStopping(readUpStatus(stateDir)) && Date.now() < until) await wait(LOOK_EVERY_MS);
    if (isAlive(up)) signal(up);
  }
  const rest = held === 0 || options.now === true ? '' : `; it finishes ${count(held, 'job')} first`;
  if (options.json !== true) print(`reelhost stops${rest}`);
  if (options.wait === true) while (isAlive(up)) await wait(LOOK_EVERY_MS);
  const stopped = !isAlive(up);
  if (options.json === true) printJson({ schema: 'reelhost.stop/1', pid: up.pid, stopped, jobs: held });
  else if (options.wait === true) print(`stopped after ${formatDuration(Date.now() - beganAt)}`);
  return ExitCode.done;
}

function isAlive({ pid, mark }: UpStatus): boolean {
  return mark !== null && processMark(pid) === mark;
}

function isStopping(up: UpStatus | null): boolean {
  return up === null || up.parts.some(({ phase }) => phase === 'stopping' || phase === 'stopped');
}

function signal({ pid }: UpStatus): void {
  try {
    process.kill(pid, 'SIGTERM');
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ESRCH') return;
    const message = `process ${pid} may not be stopped by this user; run "reelhost stop" as the one who started it`;
    throw new CommandError(ExitCode.unexpected, message, { cause });
  }
}

async function notRunning(socket: string, hint: string | null): Promise<CommandError> {
  const { answers } = await readBrokerStatus(socket);
  if (!answers) return new CommandError(ExitCode.notRunning, `nothing runs here${hint === null ? '' : `: ${hint}`}`);
  const message = 'the daemons here run without "reelhost up"; end them where they were started';
  return new CommandError(ExitCode.unhealthy, message);
}
