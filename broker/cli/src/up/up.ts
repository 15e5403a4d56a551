/**
 * `reelhost up`: starts all parts from one file and keeps them running. Refuses when a broker answers on the socket
 * already. SIGTERM, SIGINT and SIGHUP stop the parts in order; a second signal does not wait. If `up` gives up the
 * broker or the bridge, it ends with the exit code of that part.
 */
import { dirname } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { makePrivateFolder, takeStateFolder } from '@reelhost/daemon/private-folder';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { DEFAULT_RESTART_POLICY, type RestartPolicy } from '../core/supervision.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { watchGuest } from '../guest/guest-watch.js';
import { watchParentPipe } from '../host/parent-pipe.js';
import { hostPaths } from '../host/paths.js';
import { LOCAL_HOST, LOCAL_HOST_CONFIG, watchIdle } from '../run/local-host.js';
import { readBridgeStatus } from '../status/bridge-status.js';
import { readBrokerStatus } from '../status/broker-status.js';
import { print } from '../terminal/terminal.js';
import { version } from '../version.js';
import { checkConfig, readConfig, type UpConfig } from './config.js';
import { type UpLog, type UpOutput, upOutput } from './log.js';
import { watchNpm } from './npm-watch.js';
import { checkParts } from './part-check.js';
import { type PartPlan, planParts } from './plan.js';
import { endPredecessor } from './predecessor.js';
import { watchSilence } from './silence-watch.js';
import { removeUpStatus, writeUpStatus } from './status-file.js';
import { Supervisor } from './supervisor.js';

/** `reelhost jobs` may have a broker for so long, when no host runs. */
const BRIEF_MS = 2_000;
/** Interval between two lines about the jobs that the end waits for, in milliseconds. */
const TELL_EVERY_MS = 15_000;

/** Runs until stopped. @returns the exit code */
export async function up(options: {
  config?: string;
  check?: boolean;
  logLevel?: string;
  local?: boolean;
}): Promise<number> {
  if (process.platform === 'win32') {
    throw new CommandError(
      ExitCode.badConfig,
      'reelhost up does not run on Windows yet; use Linux or macOS (WSL works)',
    );
  }
  const places = hostPaths({ config: options.config });
  const config =
    options.local === true ? { ...checkConfig(LOCAL_HOST_CONFIG, places), file: LOCAL_HOST } : await readConfig(places);
  const logLevel = options.logLevel ?? config.log_level;
  const plans = planParts(config, logLevel, process.env);
  if (plans.length === 0) throw new CommandError(ExitCode.badConfig, `${config.file} starts nothing`);
  if (options.check === true) {
    const faults = await checkParts(plans);
    if (faults.length > 0) {
      throw new CommandError(ExitCode.badConfig, `${config.file} is not right:\n  ${faults.join('\n  ')}`);
    }
    print(`${config.file} is right; it starts: ${plans.map((plan) => plan.name).join(', ')}`);
    return ExitCode.done;
  }
  // Its files name processes that `up` ends, so no other user may write there.
  makeFolder('state_dir', config.stateDir, takeStateFolder);
  const output = upOutput(config.stateDir, options.local === true ? null : process.stderr, logLevel);
  await endPredecessor(config, output.log);
  if (config.broker.enabled) await refuseUsedSocket(config.socket);
  // The broker makes only the folder of its default socket.
  makeFolder('socket', dirname(config.socket), makePrivateFolder);
  watchParentPipe();
  return run(config, plans, output);
}

function makeFolder(setting: string, path: string, make: (path: string) => unknown): void {
  try {
    make(path);
  } catch (cause) {
    throw new CommandError(ExitCode.badConfig, `${setting}: ${(cause as Error).message}; name another place`, {
      cause,
    });
  }
}

async function run(config: UpConfig, plans: readonly PartPlan[], output: UpOutput): Promise<number> {
  const { log } = output;
  // Before the signals are caught, and before a part could begin to work.
  const endGuest = await watchGuest(config, log);
  const head = { config: config.file, startedAt: Date.now() };
  let stopping = false;
  let code: number = ExitCode.done;
  let finish = (): void => {};
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });

  const supervisor = new Supervisor(policyOf(config), {
    ...output,
    clock: Date.now,
    onChange: (parts) => writeUpStatus(config.stateDir, head, parts, output.lastErrorOf),
    onVitalFailure: ({ name, state }) => {
      code = state.lastExit?.code ?? ExitCode.unexpected;
      stop(`${name} was given up`);
    },
  });

  function stop(why: string): void {
    if (stopping) {
      log('warn', 'up.hurries', { why });
      supervisor.hurry();
      return;
    }
    stopping = true;
    endWatches();
    const stopped = supervisor.stop();
    // It returns once all have stopped, so "stopping" is never logged after "stopped".
    void tellWaits(config, why, log, stopped).then(finish);
  }

  const endSignals = onStopSignal(stop);
  log('info', 'up.starts', { version, config: config.file, stateDir: config.stateDir, socket: config.socket });
  supervisor.start(plans);
  const watches = [
    watchSilence(config.socket, config.restart.silent_sec * 1_000, supervisor),
    watchNpm(() => stop('npm, which started it, has ended')),
    ...(config.file === LOCAL_HOST ? [watchIdle(config.socket, () => stop('nothing to do'))] : []),
  ];
  const endWatches = (): void => {
    for (const end of watches) end();
  };
  await finished;
  endSignals();
  endGuest();
  removeUpStatus(config.stateDir);
  log(code === ExitCode.done ? 'info' : 'error', 'up.stopped', { exitCode: code });
  return code;
}

/** Logs the jobs that the bridge still holds, because the end waits for them. */
async function tellWaits(
  { stateDir, socket, bridge }: UpConfig,
  why: string,
  log: UpLog,
  end: Promise<void>,
): Promise<void> {
  const limitMs = (bridge?.drain_limit_sec ?? 0) * 1_000;
  const until = Date.now() + limitMs;
  const heldJobs = async (): Promise<string[]> => {
    const { alive, jobs } = await readBridgeStatus(stateDir);
    return alive ? jobs.filter(({ ending }) => !ending).map((job) => `${job.jobType} ${job.jobId.slice(0, 8)}`) : [];
  };
  const [jobs, { activity }] = await Promise.all([heldJobs(), readBrokerStatus(socket, BRIEF_MS / 10)]);
  const cutOff = (activity?.running ?? []).filter(({ from }) => from === 'local').map(({ what }) => what);
  log('info', 'up.stops', { why, jobs, limitMs, cutOff });
  for (;;) {
    if (await Promise.race([end.then(() => true), wait(TELL_EVERY_MS, false, { ref: false })])) return;
    const jobs = await heldJobs();
    if (jobs.length > 0) log('info', 'up.waits', { jobs, leftMs: Math.max(0, until - Date.now()) });
  }
}

function policyOf({ restart }: UpConfig): RestartPolicy {
  return {
    ...DEFAULT_RESTART_POLICY,
    firstPauseMs: restart.first_pause_ms,
    maxPauseMs: restart.max_pause_ms,
    maxDeaths: restart.max_deaths,
    windowMs: restart.window_sec * 1_000,
  };
}

/** @throws CommandError when a broker uses the socket, or another user has it */
async function refuseUsedSocket(socket: string): Promise<void> {
  const until = Date.now() + BRIEF_MS;
  let { code, reason } = await readBrokerStatus(socket);
  while (code === null && Date.now() < until) {
    await wait(BRIEF_MS / 10);
    ({ code, reason } = await readBrokerStatus(socket));
  }
  if (code === 'socket_forbidden') throw new CommandError(ExitCode.badConfig, `socket: ${reason}`);
  if (code === 'broker_not_running') return;
  const advice = 'stop it first, or set [broker] enabled = false to use it';
  throw new CommandError(ExitCode.alreadyRunning, `a broker uses ${socket} already; ${advice}`);
}
