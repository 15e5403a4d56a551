/**
 * Implements `reelhost service install` and `uninstall`. The service keeps `reelhost up` running from login to logout,
 * or always if systemd's lingering is on for the user. Installing writes one file for systemd or launchd, and starts
 * the service. Root gets a system service.
 */

import { existsSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { flushFileSystems } from '@reelhost/daemon/fs/program-output';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { INSTALL_HINT } from '@reelhost/daemon/install-hint';
import { commandLine } from '@reelhost/protocol/internal';
import { isUpAlive, readUpStatus } from '../client/state-dir/status-file.js';
import { COMMAND_FILE } from '../command-file.js';
import { readConfig, type UpConfig } from '../config/config.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { ownerUmaskVariable } from '../config/owner-umask.js';
import type { PartPlan } from '../config/part.js';
import { hostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type HostStatus, readHostStatus } from '../status/host-status.js';
import { formatDuration } from '../terminal/amounts.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { isForExecutors, planCommands } from '../up/plan/executor-plan.js';
import { checkParts } from '../up/plan/part-check.js';
import { planParts } from '../up/plan/plan.js';
import { lingerFault } from './linger.js';
import { faultOf, type Manager, managerOf, runProgram, startService, stopService, succeeds } from './manager.js';
import { type Service, WRITTEN_BY } from './service-file.js';

const HEALTHY_WITHIN_MS = 30_000;
const POLL_MS = 250;
/** The time that `up` itself gets for an orderly stop, in addition to that of its components. */
const STOP_MARGIN_MS = 10_000;

/**
 * Variables that are not copied to the service, because its manager sets them or they are valid only for this login.
 */
const OF_THE_SESSION = ['HOME', 'USER', 'TMPDIR', 'XDG_RUNTIME_DIR'];
/** Variables that decide where the host keeps its files. */
const PATH_VARIABLES = ['XDG_CONFIG_HOME', 'XDG_STATE_HOME', 'TAY_SOCKET_PATH'];

/** Writes the file, starts the service and waits until the host works. With `print` it only prints the file. */
export async function installService(options: { config?: string; print?: boolean; json?: boolean }): Promise<number> {
  const paths = hostPaths(options);
  const config = await readConfig(paths);
  const parts = planParts(config, config.log_level, process.env);
  const manager = managerOf(paths.mode);
  const text = manager.describe(describeService(config, parts));
  if (options.print === true) {
    process.stdout.write(text);
    return ExitCode.done;
  }
  const faults = await checkParts(parts);
  if (faults.length > 0) throw new CommandError(ExitCode.badConfig, `${config.file}:\n  ${faults.join('\n  ')}`);
  refuseForeignFile(manager.file);
  await refuseWithoutManager(manager);
  if (await succeeds(manager.isRunning)) await stopService(manager);
  const up = readUpStatus(config.stateDir);
  if (up !== null && isUpAlive(up) && up.config !== LOCAL_HOST) {
    throw new CommandError(
      ExitCode.alreadyRunning,
      `reelhost up is already running as process ${up.pid}: stop it first`,
    );
  }
  makePrivateFolder(dirname(manager.file));
  writeWhole(manager.file, text);
  await startService(manager);
  // Flush the symbolic link that enables the service to disk, because systemd does not, and a power cut could lose it.
  await flushFileSystems(dirname(manager.file));
  const startedAt = Date.now();
  const host = await whenHealthy(config);
  const linger = paths.mode === 'user' ? lingerFault() : null;
  const { state, troubles } = host;
  if (options.json === true) {
    printJson({
      schema: 'reelhost.service/1',
      /** The service's unit or plist. */
      file: manager.file,
      /** After `install`: the host's state, as in `status`. */
      state,
      troubles,
      /** False if the service would stop when its user logs out. */
      lingers: linger === null,
    });
  } else {
    print(`wrote ${manager.file}, runs as ${userInfo().username}`);
    if (linger !== null) print(`! ${linger.message}`, `  ${linger.fix}`);
    if (state === 'healthy') print(`started, ready after ${formatDuration(Date.now() - startedAt)}`);
    else printNotice(`it is not ready yet: ${troubles.map(({ message }) => message).join('; ')}\nsee: reelhost doctor`);
  }
  return state === 'healthy' ? ExitCode.done : ExitCode.unhealthy;
}

/** Stops the service and removes its file. Configuration and state stay. */
export async function uninstallService(options: { print?: boolean; json?: boolean }): Promise<number> {
  const manager = managerOf(hostPaths().mode);
  const { file, stop, forget } = manager;
  const isThere = existsSync(file);
  if (options.print === true) {
    print(...[...stop, ['rm', file], ...forget].map(commandLine));
    return ExitCode.done;
  }
  if (isThere) {
    refuseForeignFile(file);
    await stopService(manager);
    rmSync(file);
    for (const command of forget) await runProgram(command);
    await flushFileSystems(dirname(file));
  }
  if (options.json === true)
    printJson({
      schema: 'reelhost.service/1',
      file,
      /** After `uninstall`: false if there was no service. */
      removed: isThere,
    });
  else print(isThere ? `stopped, and removed ${file}` : `there is no service (${file})`);
  return ExitCode.done;
}

function describeService(config: UpConfig, parts: readonly PartPlan[]): Service {
  // Count the tasks for queued commands even if the host has none yet, because the first such command adds them.
  const all = [...parts, ...planCommands({ config, logLevel: 'info', env: {} })];
  const longest = (kind: PartPlan['kind']): number =>
    Math.max(0, ...all.filter((part) => part.kind === kind).map(({ stopWithinMs }) => stopWithinMs));
  const kinds = ['bridge', 'watch', 'executor', 'broker'] as const;
  const stopMs = kinds.reduce((sum, kind) => sum + longest(kind), STOP_MARGIN_MS);
  if (COMMAND_FILE.includes('/_npx/')) {
    throw new CommandError(ExitCode.usage, `npx removes what it installs; first, ${INSTALL_HINT}`);
  }
  return {
    command: [persistentNode(process.execPath), COMMAND_FILE, 'up', '--config', config.file],
    reload: [persistentNode(process.execPath), COMMAND_FILE, 'reload', '--state-dir', config.stateDir],
    env: { ...serviceEnvironment(process.env), ...ownerUmaskVariable() },
    stopWithinSec: Math.ceil(stopMs / 1_000),
  };
}

/**
 * Returns a path of Node that survives an update. On an update, Homebrew and Snap remove the old version's folder, but
 * keep a link to the newest version.
 */
export function persistentNode(node: string): string {
  const link = node
    .replace(/\/Cellar\/([^/]+)\/[^/]+\//, '/opt/$1/')
    .replace(/(\/snap\/[^/]+)\/x?\d+\//, '$1/current/');
  return existsSync(link) && realpathSync(link) === realpathSync(node) ? link : node;
}

/**
 * Selects the variables to write into the service's file: those for executors, and `PATH_VARIABLES`. A URL with a
 * password, such as a proxy's, is left out with a warning, because the file would reveal the password.
 */
function serviceEnvironment(env: NodeJS.ProcessEnv): Record<string, string> {
  const isWanted = (name: string): boolean =>
    PATH_VARIABLES.includes(name) || (isForExecutors(name) && !OF_THE_SESSION.includes(name));
  const wanted = Object.entries(env).filter((entry): entry is [string, string] => isWanted(entry[0]) && !!entry[1]);
  const secret = wanted.filter(([, value]) => /:\/\/[^/]*@/.test(value)).map(([name]) => name);
  if (secret.length > 0)
    printNotice(`! ${secret.join(', ')} has a password and is left out: set it for the service yourself`);
  return Object.fromEntries(wanted.filter(([name]) => !secret.includes(name)));
}

function refuseForeignFile(file: string): void {
  if (!existsSync(file) || readFileSync(file, 'utf8').includes(WRITTEN_BY)) return;
  const message = `${file} was not written by this command and was not changed; move it away first`;
  throw new CommandError(ExitCode.usage, message);
}

async function refuseWithoutManager({ answers }: Manager): Promise<void> {
  const fault = await faultOf(answers);
  if (fault === null) return;
  const advice = 'for another one, see: reelhost service install --print';
  throw new CommandError(ExitCode.notRunning, `no service manager answers this user (${fault}); ${advice}`);
}

/**
 * Waits until the service's host is healthy or the time is up, and returns the last status. An on-demand host may still
 * be running until the service replaces it. The host is found by its state directory, because its socket may differ
 * from this shell's.
 */
async function whenHealthy({ stateDir, file }: UpConfig): Promise<HostStatus> {
  const until = Date.now() + HEALTHY_WITHIN_MS;
  for (;;) {
    const host = await readHostStatus({ stateDir });
    const isOurs = host.up?.alive === true && host.up.config === file;
    if ((isOurs && host.state === 'healthy') || Date.now() >= until) return host;
    await wait(POLL_MS);
  }
}
