/**
 * Connects `run`, `submit` and `watch` to a host, and starts one on demand if none runs. That host is `reelhost up
 * --local`, detached from the terminal and without a gateway. It exits after being idle for a while, or when `reelhost
 * up` takes over.
 */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run';
import { takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import { NO_JOB_MARKER } from '@reelhost/daemon/host/no-job-marker';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { processMark } from '@reelhost/daemon/platform/processes';
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import type { BrokerClient, ClientOptions } from '@reelhost/sdk';
import { COMMAND_FILE } from '../../command-file.js';
import { LOCAL_HOST } from '../../config/local-host-config.js';
import {
  configuredStateDir,
  type HostPaths,
  hasJournal,
  type PathOptions,
  type RunningHost,
  runningHost,
} from '../../config/paths.js';
import { type FfmpegAbsence, type OwnHost, withoutBroker, withoutFfmpeg } from '../../core/host-reach.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { printNotice } from '../../terminal/terminal.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import { inheritanceWarning } from '../caller/inherited-limits.js';
import { outsideJob } from '../caller/outside-job.js';
import { codeOf, inspect } from '../connect/connection.js';
import {
  AWAY,
  awaitsBroker,
  brokerAway,
  isUpRunning,
  NOTE_AFTER_MS,
  noteBrokerError,
  noteBrokerWait,
} from '../connect/next-broker.js';
import { HostTooOld } from '../connect/older-host.js';
import { connectToSlowBroker } from '../connect/slow-broker.js';
import { readBrokerStatus, STUCK_AFTER_MS } from '../health/broker-status.js';
import { isFfmpeg, isProbing, PROBING_TEXT, PROBING_WITHIN_MS, pollDelayMs } from '../health/ffmpeg-probing.js';
import { HostLog } from '../state-dir/host-log.js';
import { pausedExecutorTest } from '../state-dir/named-pauses.js';
import { isUpAlive, isUpStopping, readUpStatus, type UpPartStatus, type UpStatus } from '../state-dir/status-file.js';
import { describeGate } from '../state-dir/work-gate.js';
import { confirmFfmpegFault, wakeFfmpeg } from './ffmpeg-fault.js';
import { notStarted, whyNoFfmpeg } from './host-start-error.js';
import { reloadIfChanged } from './requests.js';

const START_WITHIN_MS = 60_000;
const MAX_TRIES = 5;
const APPEAR_WITHIN_MS = 10_000;
const NOTE_PROBING_AFTER_MS = 10_000;
/** The longest wait for a host to stop gracefully. */
const END_WITHIN_MS = 40_000;
const POLL_MS = 50;
const START_AGAIN_MS = 500;
/** A broker that stays disconnected for longer is assumed not to come back by itself. */
const LOST_MS = 5_000;

/** What {@link openHost} needs to know. */
export interface HostChoice extends PathOptions {
  /** Use the host that runs, and start none. */
  readonly attached?: boolean | undefined;
  /** If false, the command needs only the broker, and does not wait for an ffmpeg executor. */
  readonly needsFfmpeg?: boolean;
  /** The broker records the jobs of this connection as those of a watch. */
  readonly isWatch?: boolean;
  /**
   * With `wait` or `follow`, the command waits for its jobs. If the command itself runs inside a job, the broker is
   * told of that wait.
   */
  readonly wait?: boolean | undefined;
  readonly follow?: boolean | undefined;
  /**
   * Whether the command submits a batch of jobs. A single job may start during a pause or a stop if a running job waits
   * for it. Waiting for a batch does not let its jobs start during a pause, or during a stop without `--drain`.
   */
  readonly isBatch?: boolean;
  /** Aborting ends the wait for a broker that does not listen, and shortens the wait for a reply. */
  readonly signal?: AbortSignal;
}

/**
 * Connects to the running host, or starts a host. By default it waits until an executor can run ffmpeg. A host that is
 * killed meanwhile is started again.
 * @throws CommandError if the host cannot be started or reached, or cannot run ffmpeg
 */
export async function openHost(options: HostChoice, note: (text: string) => void): Promise<BrokerClient> {
  for (let tries = 1; tries <= MAX_TRIES; tries += 1) {
    const client = await tryHost(options, note);
    if (client === undefined) continue;
    const up = readUpStatus(runningHost(options).stateDir);
    const warning = up?.config === LOCAL_HOST && processMark(up.pid) === up.mark && inheritanceWarning(up.pid);
    if (warning) note(warning);
    return client;
  }
  throw new CommandError(ExitCode.unhealthy, 'the host was killed repeatedly; see "reelhost logs"');
}

/** One try to reach a host. */
interface Attempt {
  readonly options: HostChoice;
  readonly note: (text: string) => void;
  host: RunningHost;
  readonly askedAt: number;
  ownHost: OwnHost;
  /** The last host that this command has started, and the warning if systemd will end that host early. */
  started?: { readonly pid: number | undefined; readonly warning: Promise<string | undefined> };
}

/** Makes one attempt to reach a host. Returns undefined if the host ended meanwhile. */
async function tryHost(options: HostChoice, note: (text: string) => void): Promise<BrokerClient | undefined> {
  const host = runningHost(options);
  const attempt: Attempt = { options, note, host, askedAt: Date.now(), ownHost: 'none' };
  const up = readUpStatus(host.stateDir);
  // Reload an on-demand host automatically, because the user did not start it and would not think of reloading it.
  if (up?.config === LOCAL_HOST) await reloadIfChanged(host, up);
  if (isStopping(up) && !isOwnWorkOfJob(options)) {
    const unless = enclosingJob() === undefined ? '' : ', unless it drains and this script waits for them';
    note(`the host is stopping; new jobs wait for its next start${unless}`);
  }
  const connection = await reachBroker(attempt);
  if (connection === undefined) return undefined;
  const endNote = noteProbing(attempt);
  const client = await reachExecutor(attempt, connection).finally(endNote);
  if (client !== undefined) await warnOfEarlyEnd(attempt);
  return client;
}

/**
 * Prints once that the ffmpeg executor is still running its start-up tests, if the wait for it is long. Call the
 * returned function when the wait ends.
 */
function noteProbing({ host, note }: Attempt): () => void {
  const timer = setInterval(() => {
    const executor = readUpStatus(host.stateDir)?.parts.find(isFfmpeg);
    if (executor?.builtIn !== true || executor.phase !== 'running') return;
    clearInterval(timer);
    note(`waiting for ${executor.name}: ${PROBING_TEXT}`);
  }, NOTE_PROBING_AFTER_MS);
  return () => clearInterval(timer);
}

async function warnOfEarlyEnd({ started, host, options, note }: Attempt): Promise<void> {
  // Warn only if the running host is the one that this command started, since another command may have been faster.
  if (started === undefined || readUpStatus(host.stateDir)?.pid !== started.pid) return;
  const warning = await started.warning;
  // If the command does not wait for its job, print the warning even for a quiet `run`, which discards `note`, because
  // nothing else would show that the job may never run.
  if (warning !== undefined) (options.wait === true ? note : printNotice)(`warning: ${warning}`);
}

/** Returns the id of the job in which this command runs, if the command waits for the jobs that it submits. */
function waitingJob({ wait, follow }: HostChoice): string | undefined {
  return wait === true || follow === true ? enclosingJob() : undefined;
}

/**
 * Whether a running job waits for the single job that this command submits. Neither a pause nor a stop holds back such
 * a job.
 */
function isOwnWorkOfJob(options: HostChoice): boolean {
  return waitingJob(options) !== undefined && options.isBatch !== true && options.isWatch !== true;
}

async function reachBroker(attempt: Attempt): Promise<Connection | undefined> {
  const { options, askedAt } = attempt;
  const wants = options.attached === true ? 'wait' : 'start';
  let lateAt = askedAt + START_WITHIN_MS;
  for (;;) {
    options.signal?.throwIfAborted();
    // Resolve the paths again, because a broker records its persistent socket when it starts.
    const host = runningHost(options);
    attempt.host = host;
    const connection = await tryConnect(attempt);
    if (connection !== undefined) return connection;
    const waitedMs = Date.now() - askedAt;
    if (waitedMs >= NOTE_AFTER_MS && awaitsBroker(host.stateDir, waitedMs)) {
      noteBrokerError(host.stateDir, attempt.note);
      // Skip the notice if this command started the host, because it has already printed that a host is starting.
      if (attempt.started === undefined) noteBrokerWait(AWAY, attempt.note);
      lateAt = Math.min(Date.now() + START_WITHIN_MS, askedAt + MAX_DISK_WAIT_MS);
    }
    const isLate = Date.now() > lateAt;
    switch (withoutBroker({ wants, isUpRunning: isUpRunning(host.stateDir), ownHost: attempt.ownHost, isLate })) {
      case 'start over':
        return undefined;
      case 'broker away':
        throw brokerAway();
      case 'no host':
        throw new CommandError(ExitCode.notRunning, `no host is running at ${host.publicSocket}`);
      case 'start failed':
        throw await notStarted(host.stateDir);
      case 'start host': {
        const isFirst = attempt.started === undefined;
        await startHost(attempt);
        // Give the first host that this command starts the full START_WITHIN_MS to answer. The earlier deadline may
        // already have passed, because of a slow disk or a handshake with a previous host that has since ended.
        if (isFirst) lateAt = Date.now() + START_WITHIN_MS;
        break;
      }
      case 'forget own host':
        // This command's host has exited because another host has locked the state directory. Forget it, so that a
        // later iteration starts a host again if the other one dies.
        attempt.ownHost = 'none';
        await wait(START_AGAIN_MS);
        break;
      case 'wait':
        await wait(POLL_MS);
    }
  }
}

async function reachExecutor(attempt: Attempt, { client, lost }: Connection): Promise<BrokerClient | undefined> {
  const { stateDir } = attempt.host;
  const connectedAt = Date.now();
  const appearsBy = connectedAt + APPEAR_WITHIN_MS;
  const latestAt = connectedAt + MAX_DISK_WAIT_MS;
  let lateAt = connectedAt + START_WITHIN_MS;
  // Wait only for probes that began before the deadline, or an executor that keeps dying in its probes would make the
  // wait endless.
  const isAwaited = (part: UpPartStatus): boolean => isProbing(part) && part.since < lateAt;
  while (needsExecutorNow(attempt)) {
    // Check the deadline before the requests below, not after them. If a slow retry by the executor clears its fault
    // after the deadline, the loop must run once more instead of failing.
    const turnAt = Date.now();
    const isLate = turnAt > lateAt;
    const state = await Promise.race([canRun(client), lost]);
    if (state === 'ready' || (state === 'standby' && !(await wakeFfmpeg(stateDir, 'standby')))) break;
    // Extend the deadline by the time that `canRun` and `wakeFfmpeg` took, because a slow disk can delay both, and an
    // executor on standby starts only after them.
    lateAt = Math.min(lateAt + Date.now() - turnAt, latestAt);
    if (state === 'lost') return void (await client.close());
    const fault = await Promise.race([confirmFfmpegFault(client, stateDir, attempt.askedAt, PROBING_WITHIN_MS), lost]);
    if (fault === 'lost') continue;
    const up = readUpStatus(stateDir);
    const executor = up?.parts.find(isFfmpeg);
    const action = withoutFfmpeg({
      executor: executorState(executor),
      fault,
      isStopping: isStopping(up),
      isOnDemand: up?.config === LOCAL_HOST,
      isWithinJob: enclosingJob() !== undefined,
      ownHost: attempt.ownHost,
      isPastGrace: Date.now() > appearsBy,
      isLate: isLate && !up?.parts.some(isAwaited),
    });
    if (action === 'submit') break;
    if (action !== 'wait') {
      await client.close();
      const error = await whyNoFfmpeg(stateDir, fault, executor);
      if (action === 'end host' && (await endIdleHost(attempt.host)) && attempt.ownHost === 'none') return undefined;
      throw error;
    }
    await wait(pollDelayMs(connectedAt));
  }
  return client;
}

/**
 * Whether the command must wait for the ffmpeg executor. If a pause would hold back the command's jobs, this notifies
 * the user and returns false.
 */
function needsExecutorNow({ options, host, note }: Attempt): boolean {
  const gate = readGate(host.stateDir);
  // Do not start a paused executor. The job's reason for waiting names that pause.
  if (gate.isOpen || isOwnWorkOfJob(options)) return options.needsFfmpeg !== false && !isFfmpegPaused(host.stateDir);
  const exception = options.needsFfmpeg === false ? ' (tasks with ignore_pause still start)' : '';
  note(`new jobs wait${exception}: this host is ${describeGate(gate)}`);
  return false;
}

function isFfmpegPaused(stateDir: string): boolean {
  const isPaused = pausedExecutorTest(stateDir);
  const processes = readUpStatus(stateDir)?.parts.filter(isFfmpeg) ?? [];
  return processes.length > 0 && processes.every(({ executor }) => isPaused(executor));
}

/** Stops an idle on-demand host. Returns false if an executor may be running a job, which must not be interrupted. */
async function endIdleHost({ socket, stateDir }: HostPaths): Promise<boolean> {
  const { answers, executors } = await readBrokerStatus(socket, STUCK_AFTER_MS);
  const up = readUpStatus(stateDir);
  // Jobs outlast a broker that is slow or restarts, so only an answer shows that none runs.
  const isUnknown = !answers && up !== null && isUpAlive(up) && !isUpStopping(up);
  if (isUnknown || executors.some(({ inFlight }) => inFlight > 0)) return false;
  await endLocalHost(stateDir);
  return true;
}

function isStopping(up: UpStatus | null): boolean {
  return up !== null && isUpAlive(up) && isUpStopping(up);
}

/**
 * Starts another host if the host ends between {@link openHost} and the request that submits a job. `client` then
 * repeats its pending requests to the new host. Call the returned function once the jobs are submitted.
 */
export function keepHost(client: BrokerClient, options: HostChoice, note: (text: string) => void): () => void {
  const { lost, end } = untilLost(client);
  const released = new AbortController();
  const restart = async (): Promise<void> => {
    const next = await openHost({ ...options, signal: released.signal }, note);
    await next.close();
  };
  lost.then(restart).catch(({ message }: Error) => released.signal.aborted || note(message));
  return () => {
    end();
    released.abort();
  };
}

/**
 * `lost` resolves when the client has been disconnected for so long that the host must be started again. Call `end` to
 * stop checking.
 */
export function untilLost(client: BrokerClient): { readonly lost: Promise<undefined>; end(): void } {
  let seenAt = Date.now();
  let timer: NodeJS.Timeout | undefined;
  const lost = new Promise<undefined>((resolve) => {
    timer = setInterval(() => {
      if (client.isConnected) seenAt = Date.now();
      else if (Date.now() - seenAt > LOST_MS) resolve(undefined);
    }, LOST_MS / 5);
  });
  return { lost, end: () => clearInterval(timer) };
}

/** Stops the on-demand host, if one runs. Its jobs stay in the journal for the next host. */
export async function endLocalHost(stateDir: string): Promise<void> {
  const host = readUpStatus(stateDir);
  if (host === null || host.config !== LOCAL_HOST || host.mark === null) return;
  const until = Date.now() + END_WITHIN_MS;
  // A second signal would force a stop that has begun, and interrupt its jobs.
  if (!isUpStopping(host) && processMark(host.pid) === host.mark) process.kill(host.pid, 'SIGTERM');
  while (processMark(host.pid) === host.mark && Date.now() < until) await wait(POLL_MS);
}

interface Connection {
  readonly client: BrokerClient;
  /** Settles when the connection breaks for the first time. */
  readonly lost: Promise<'lost'>;
}

async function tryConnect({ host, options, note }: Attempt): Promise<Connection | undefined> {
  const withinJob = waitingJob(options);
  let lose: () => void = () => undefined;
  const lost = new Promise<'lost'>((resolve) => {
    lose = () => resolve('lost');
  });
  try {
    const settings: ClientOptions = {
      runtimeId: `reelhost-run-${process.pid}`,
      fromJob: enclosingJob(),
      ...(withinJob !== undefined && { withinJob, passiveWait: !isOwnWorkOfJob(options) }),
      onEvent: (event) => event === 'client.disconnected' && lose(),
    };
    const command = options.isWatch === true ? 'watch' : 'run';
    const client = await connectToSlowBroker(host, command, settings, { note, signal: options.signal });
    return { client, lost };
  } catch (error) {
    if (codeOf(error) === 'not_running') return undefined;
    if (error instanceof HostTooOld) throw error;
    const code = codeOf(error) === 'socket_forbidden' ? ExitCode.badConfig : ExitCode.unhealthy;
    throw new CommandError(code, `the broker: ${(error as Error).message}`, { cause: error });
  }
}

/**
 * Classifies the state of the ffmpeg component. An exit with `badConfig` counts as `unusable`, because that is how an
 * owner's executor named `ffmpeg` reports a missing requirement.
 */
function executorState(part: UpPartStatus | undefined): FfmpegAbsence['executor'] {
  if (part === undefined) return 'unlisted';
  const { phase, lastExit } = part;
  return phase === 'failed' || (phase === 'waiting' && lastExit?.code === ExitCode.badConfig) ? 'unusable' : 'starting';
}

async function canRun(client: BrokerClient): Promise<'ready' | 'standby' | 'not yet' | 'lost'> {
  const answer = await inspect(client, 'runtimes').catch(() => undefined);
  if (answer === undefined) return 'lost';
  const servers = answer.data.filter(({ tasks }) => LOCAL_RUN_TASK in tasks);
  if (servers.length === 0) return 'not yet';
  return servers.some(({ standby }) => standby === undefined) ? 'ready' : 'standby';
}

async function startHost(attempt: Attempt): Promise<void> {
  const { host, options } = attempt;
  // Print notices only for the first start, because it is repeated while another host has locked the state directory.
  const note: Attempt['note'] = attempt.started === undefined ? attempt.note : () => undefined;
  const { stateDir, publicSocket, config } = host;
  // Validate the configuration in this process, so that the user sees the whole error.
  if (existsSync(config)) await (await import('../../config/local-config.js')).readLocalConfig(host);
  else if (process.env['REELHOST_CONFIG']) note(`warning: REELHOST_CONFIG names a missing file: ${config}`);
  note('starting a host; it stops when it is idle');
  const isByKey = configuredStateDir(config) === stateDir;
  // Only the first start warns, because the check starts a broker. `doctor` and `up` always do.
  if (isByKey && !hasJournal(stateDir) && attempt.started === undefined) {
    const stranded = await (await import('../health/stranded-work.js')).strandedWork(host);
    if (stranded !== undefined) printNotice(`warning: ${stranded.message}; ${stranded.fix}`);
  }
  const isLazy = options.needsFfmpeg === false;
  takeStateFolder(stateDir);
  const log = new HostLog(stateDir);
  // `up` writes the log itself. This descriptor captures what `up` prints when it cannot start.
  const output = log.open();
  // Remove `npm_command`, because a host that seems to have been started by npm would exit with npm.
  const { npm_command: _, ...env } = outsideJob(process.env);
  // The commands of the host's jobs find it by these. Beside the key, the variable would only move a gateway's folder.
  const pathVariables = {
    ...(!isByKey && { REELHOST_STATE_DIR: stateDir }),
    TAY_SOCKET_PATH: publicSocket,
    REELHOST_CONFIG: config,
  };
  const child = spawn(process.execPath, [COMMAND_FILE, 'up', '--local', stateDir, ...(isLazy ? ['--lazy'] : [])], {
    cwd: '/',
    detached: true,
    stdio: ['ignore', output, output],
    env: { ...env, ...pathVariables, REELHOST_CHILD: NO_JOB_MARKER },
  });
  log.close();
  attempt.ownHost = 'running';
  child.once('exit', (code) => {
    attempt.ownHost = code === null ? 'killed' : code === ExitCode.alreadyRunning ? 'not needed' : 'failed';
  });
  child.unref();
  // Query systemd while the host starts, so that the query does not slow the command down.
  const warning = import('../caller/caller-unit.js').then((unit) => unit.earlyEndWarning('caller', stateDir));
  attempt.started = { pid: child.pid, warning };
}
