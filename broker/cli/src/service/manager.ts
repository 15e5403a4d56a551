/** Describes systemd and launchd: where each keeps our service's file, and which commands start and stop it. */

import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { commandLine } from '@reelhost/protocol/internal';
import { managerEnvironment, unitFile } from '../client/caller/systemd.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { runShort } from '../short-program.js';
import { LAUNCHD_LABEL, launchdJob, type Service, systemdUnit } from './service-file.js';

const POLL_MS = 250;
/** How long launchd may keep a service's label (its name) registered after the service's process has ended. */
const RELEASE_WITHIN_MS = 15_000;
/** The default of launchd's `ExitTimeOut`. */
const DEFAULT_EXIT_SEC = 20;

/** How one service manager is used. Each command is a program with its arguments. */
export interface Manager {
  readonly name: 'systemd' | 'launchd';
  readonly file: string;
  readonly describe: (service: Service) => string;
  /** A command that succeeds if this user can reach the manager. */
  readonly answers: Command;
  readonly isRunning: Command;
  readonly start: readonly Command[];
  readonly stop: readonly Command[];
  readonly forget: readonly Command[];
}

/** A program and its arguments. */
export type Command = readonly [string, ...string[]];

/** Returns this system's service manager. The mode `system` is for root's services. */
export function managerOf(mode: 'system' | 'user'): Manager {
  if (process.platform === 'darwin') {
    const isUsers = mode === 'user';
    const folder = isUsers ? join(homedir(), 'Library', 'LaunchAgents') : '/Library/LaunchDaemons';
    const file = join(folder, `${LAUNCHD_LABEL}.plist`);
    const domain = isUsers ? `gui/${process.getuid?.()}` : 'system';
    return {
      name: 'launchd',
      file,
      describe: launchdJob,
      answers: ['launchctl', 'print', domain],
      isRunning: ['launchctl', 'print', `${domain}/${LAUNCHD_LABEL}`],
      start: [['launchctl', 'bootstrap', domain, file]],
      stop: [['launchctl', 'bootout', `${domain}/${LAUNCHD_LABEL}`]],
      forget: [],
    };
  }
  const file = unitFile(mode);
  const systemctl = (...args: string[]): Command => ['systemctl', ...(mode === 'user' ? ['--user'] : []), ...args];
  return {
    name: 'systemd',
    file,
    describe: systemdUnit,
    answers: systemctl('show', '--property=Version'),
    isRunning: systemctl('is-active', '--quiet', 'reelhost'),
    start: [systemctl('daemon-reload'), systemctl('enable', '--quiet', file), systemctl('start', 'reelhost')],
    stop: [systemctl('disable', '--quiet', '--now', 'reelhost')],
    forget: [systemctl('daemon-reload')],
  };
}

/** Stops the service and waits until it has ended. It may already be stopped. @throws CommandError */
export async function stopService({ name, file, stop, isRunning }: Manager): Promise<void> {
  for (const command of stop) {
    await runProgram(command).catch(async (error: Error) => {
      // Ignore two failures of launchd's `bootout`: the job is not loaded, or it is still stopping (EINPROGRESS, 36).
      if (name === 'systemd' || (!error.message.includes('failed: 36:') && (await succeeds(isRunning)))) throw error;
    });
  }
  if (name === 'systemd') return;
  const job = existsSync(file) ? readFileSync(file, 'utf8') : '';
  const exitSec = Number(/ExitTimeOut<\/key>\s*<integer>(\d+)/.exec(job)?.[1] ?? DEFAULT_EXIT_SEC);
  if (await eventually(async () => !(await succeeds(isRunning)), exitSec * 1_000 + RELEASE_WITHIN_MS)) return;
  throw new CommandError(ExitCode.unexpected, `the service has not stopped; see: ${commandLine(isRunning)}`);
}

/**
 * Starts the service. Under launchd it retries, because launchd refuses to load a service again for some seconds after
 * stopping it.
 * @throws CommandError
 */
export async function startService({ name, start }: Manager): Promise<void> {
  for (const command of start) {
    if (name === 'launchd' && (await eventually(() => succeeds(command), RELEASE_WITHIN_MS))) continue;
    await runProgram(command);
  }
}

async function eventually(holds: () => Promise<boolean>, withinMs: number): Promise<boolean> {
  for (const until = Date.now() + withinMs; Date.now() < until; await wait(POLL_MS)) {
    if (await holds()) return true;
  }
  return false;
}

/** Runs a command. @throws CommandError with the first line of its standard error if it fails */
export async function runProgram(command: Command): Promise<void> {
  const fault = await faultOf(command);
  if (fault !== null) throw new CommandError(ExitCode.unexpected, `${commandLine(command)}: ${fault}`);
}

/** Runs a command, and returns whether it has succeeded. */
export async function succeeds(command: Command): Promise<boolean> {
  return (await faultOf(command)) === null;
}

/** Runs a command. Returns why it failed, or null if it has succeeded. */
export async function faultOf([program, ...args]: Command): Promise<string | null> {
  const { failure, stderr } = await runShort(program, args, { env: managerEnvironment() });
  return failure === undefined ? null : stderr.trim().split('\n')[0] || failure;
}
