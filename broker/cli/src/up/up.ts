/**
 * Implements `reelhost up`, which reads the configuration, locks the state directory and runs the host. It refuses to
 * start if a broker already answers on the socket.
 */

import { dirname } from 'node:path';
import { reclaimSocket } from '@reelhost/daemon/fs/borrowed-socket';
import { makePrivateFolder, takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import { programProblem } from '@reelhost/daemon/platform/programs';
import { earlyEndWarning } from '../client/caller/caller-unit.js';
import { readBrokerStatus } from '../client/health/broker-status.js';
import { printSetupWarnings } from '../client/health/setup-warnings.js';
import { strandedWork } from '../client/health/stranded-work.js';
import { withheldOffersOf, withheldOfferWarnings } from '../client/health/withheld-offers.js';
import { readConfig, type UpConfig } from '../config/config.js';
import { hasOnlyDropIns, isAbsent } from '../config/drop-in-files.js';
import { hiddenGpuWarnings } from '../config/gpu-warnings.js';
import { insecureDevWarnings } from '../config/insecure-dev.js';
import { defaultConfig, readLocalConfig } from '../config/local-config.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { watchParentPipe } from '../config/parent-pipe.js';
import { defaultStateDir, hostPaths, resumesWithoutConfig } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printNotice } from '../terminal/terminal.js';
import { upOutput } from './components/log.js';
import { runHost } from './host/host-life.js';
import { dropInheritance } from './os/inheritance.js';
import { lastingSocket } from './os/lasting-socket.js';
import { takeOver } from './os/predecessor.js';
import { withStartableDropIns } from './plan/drop-in-check.js';
import type { HostPlan } from './plan/host-plan.js';
import { requireStartable } from './plan/part-check.js';
import { planParts } from './plan/plan.js';

/** The options of every command that runs a host. */
export interface UpOptions {
  readonly check?: boolean | undefined;
  readonly logLevel?: string | undefined;
  /** Whether the ffmpeg executor starts only with its first job. This has no effect if its standby is turned off. */
  readonly lazy?: boolean | undefined;
}

/**
 * Runs until stopped.
 * @param options.local marks a host on demand, and may name its state directory
 * @returns the exit code
 */
export async function up(options: UpOptions & { config?: string; local?: true | string }): Promise<number> {
  refuseWindows();
  const { config, local } = options;
  if (local !== undefined) dropInheritance();
  // `readConfig` applies `state_dir` to the default each time, so that a reload notices when the key has been removed.
  const stateDir = local === undefined ? defaultStateDir() : local === true ? undefined : local;
  const paths = hostPaths({ config, stateDir });
  const hasDropIns = hasOnlyDropIns(paths.config);
  let isBare = local === undefined && (hasDropIns || (options.check !== true && resumesWithoutConfig(options)));
  const work = hasDropIns ? 'ffmpeg, queued commands and what config.d defines' : 'ffmpeg and queued commands';
  if (isBare) printNotice(`${paths.config} does not exist, so this host runs only ${work}`);
  const read = async (): Promise<UpConfig> => {
    // Stop using the default configuration as soon as the file exists. If the file goes missing later, a reload then
    // fails, instead of returning to the defaults and stopping the configured components.
    isBare &&= isAbsent(paths.config);
    if (isBare) return withStartableDropIns(defaultConfig(paths));
    return withStartableDropIns(await (local === undefined ? readConfig(paths) : readLocalConfig(paths)));
  };
  return upWith(await read(), options, read);
}

/** Runs a host with this configuration. Without `reread` it cannot be reloaded. @returns the exit code */
export async function upWith(config: UpConfig, options: UpOptions, reread?: () => Promise<UpConfig>): Promise<number> {
  refuseWindows();
  // Copy the environment, so that a reload plans with the same variables. Otherwise every component would seem changed.
  const env = { ...process.env };
  const planOf = (next: UpConfig): HostPlan => {
    const parts = planParts(next, options.logLevel ?? next.log_level, env);
    if (parts.length === 0) throw new CommandError(ExitCode.badConfig, `${next.file} starts nothing`);
    return { config: next, parts };
  };
  const plan = planOf(config);
  const withheld = withheldOfferWarnings(withheldOffersOf(config), config.task);
  if (options.check === true) {
    await requireStartable(config.file, plan.parts);
    const faults = (config.faultyFiles ?? []).map(({ reason }) => reason);
    if (faults.length > 0) throw new CommandError(ExitCode.badConfig, faults.join('\n'));
    const [notifier] = config.notify?.command ?? [];
    const problem = notifier === undefined ? null : programProblem(notifier, process.env['PATH']);
    if (problem !== null) printNotice(`warning: [notify] command: ${problem}`);
    printSetupWarnings([...hiddenGpuWarnings(config.task), ...withheld, ...insecureDevWarnings(config)]);
    print(`${config.file} is valid; it starts: ${plan.parts.map(({ name }) => name).join(', ')}`);
    return ExitCode.done;
  }
  // Make sure that no other user can write to the state directory, because its files name processes that `up` kills.
  makeFolder('state_dir', config.stateDir, takeStateFolder);
  const stream = config.file === LOCAL_HOST ? null : process.stderr;
  const output = upOutput(config.stateDir, stream, options.logLevel ?? config.log_level);
  const lock = await takeOver(config, output.log);
  try {
    if (config.broker.enabled) {
      reclaimSocket(config.socket);
      await refuseUsedSocket(config.socket);
    }
    const lasting = lastingSocket(config, env);
    // Create the socket's folder, because the broker does that only for its default socket.
    if (lasting === undefined) makeFolder('socket', dirname(config.socket), makePrivateFolder);
    else await refuseUsedSocket(lasting);
    const placedPlanOf = (next: UpConfig): HostPlan =>
      planOf(lasting && next.socket === config.socket ? { ...next, socket: lasting, loginSocket: next.socket } : next);
    watchParentPipe();
    for (const { message, fix } of withheld)
      output.log('warn', 'up.task_not_offered', { reason: `${message}; ${fix}` });
    // Warn if systemd will kill the host early. For an on-demand host, the command that started it prints this warning.
    if (config.file !== LOCAL_HOST) {
      void earlyEndWarning('host', config.stateDir).then((reason) => {
        if (reason !== undefined) output.log('warn', 'up.ends_early', { reason });
      });
      void strandedWork({ ...config, config: config.file }).then((found) => {
        if (found !== undefined) output.log('warn', 'up.stranded_work', { reason: `${found.message}; ${found.fix}` });
      });
    }
    // Plan again instead of using `plan`. While `takeOver` waited for the previous `up` to end, the owner may have
    // queued the host's first command, and the plan must then include the executors for queued commands.
    return await runHost(placedPlanOf(config), output, placedPlanOf, reread, options.lazy);
  } finally {
    lock.release();
    // Exit explicitly, because Node's own teardown removes the signal handlers, and a late signal would then kill `up`.
    process.once('beforeExit', () => process.exit());
  }
}

function refuseWindows(): void {
  if (process.platform !== 'win32') return;
  throw new CommandError(
    ExitCode.badConfig,
    'reelhost up does not run on Windows; use Linux, or WSL 2, which is untested',
  );
}

function makeFolder(setting: string, path: string, make: (path: string) => unknown): void {
  try {
    make(path);
  } catch (cause) {
    throw new CommandError(ExitCode.badConfig, `${setting}: ${(cause as Error).message}; choose another path`, {
      cause,
    });
  }
}

/** @throws CommandError if a broker listens on the socket, or if this user may not use the socket */
async function refuseUsedSocket(socket: string): Promise<void> {
  const { code, reason } = await readBrokerStatus(socket);
  if (code === 'socket_forbidden') throw new CommandError(ExitCode.badConfig, `socket: ${reason}`);
  if (code === 'broker_not_running') return;
  const advice = 'stop it first, or set [broker] enabled = false to use it';
  throw new CommandError(ExitCode.alreadyRunning, `another broker is using ${socket}; ${advice}`);
}
