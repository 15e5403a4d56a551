/**
 * A host from its first process to its last: signals, requests and watches. SIGINT waits for jobs that cannot run again.
 * SIGTERM and SIGHUP do not, because their sender has a deadline. A second signal waits for nothing. If the broker or a
 * bridge is given up, the host ends with that part's exit code.
 */

import { setTimeout as wait } from 'node:timers/promises';
import { readClaims } from '@reelhost/daemon/internal';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { readRemoteJobs } from '../client/bridge-status.js';
import { readBrokerStatus, rereadGate } from '../client/broker-status.js';
import type { UpLog } from '../client/host-log.js';
import { watchIdle } from '../client/local-host.js';
import { awaitedJobs, mayEndWithScript, type Patience } from '../client/patience.js';
import { NO_CHANGES, serveRequests, type UpChanges, type UpRequest } from '../client/requests.js';
import { describePart, removeUpStatus, writeUpStatus } from '../client/status-file.js';
import type { UpConfig } from '../config/config.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { DEFAULT_RESTART_POLICY, type RestartPolicy } from '../core/supervision.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { watchGuest } from '../guest/guest-watch.js';
import { Notifier } from '../notify/notifier.js';
import { version } from '../version.js';
import { BrokerLink } from './broker-link.js';
import { checkReload, partsNamed } from './changes.js';
import { ExecutorLimits } from './executor-limits.js';
import { watchExecutorSockets } from './executor-sockets.js';
import { HostParts, type HostPlan } from './host-parts.js';
import type { UpOutput } from './log.js';
import { watchNpm } from './npm-watch.js';
import { oncePerTurn } from './once-per-turn.js';
import { watchSilence } from './silence-watch.js';
import { StandbyWatch } from './standby-watch.js';
import { Supervisor } from './supervisor.js';

/** Interval between two lines about the remote jobs that a stop waits for. */
const TELL_EVERY_MS = 15_000;
const ANSWER_WITHIN_MS = 200;

/**
 * Runs until stopped.
 * @param reread reads the configuration again
 * @param isLazy the ffmpeg executor starts with its first job
 * @returns the exit code
 */
export async function runHost(
  first: HostPlan,
  output: UpOutput,
  planOf: (config: UpConfig) => HostPlan,
  reread?: () => Promise<UpConfig>,
  isLazy = false,
): Promise<number> {
  const { log } = output;
  const { file, stateDir, socket } = first.config;
  // Before the signals are caught, and before a part could begin to work.
  const guest = await watchGuest(first.config, log);
  const startedAt = Date.now();
  let code: number = ExitCode.done;
  let hasEnded = false;
  let finish = (): void => {};
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });

  // The status lists every part, so writing it for each change of each part would take quadratic time.
  const publishSoon = oncePerTurn(publish);
  const reportResidentsSoon = oncePerTurn(() => {
    if (hasEnded || !host.hasResidents) return;
    host.partChanged();
    followBroker();
  });
  const broker = new BrokerLink(first.config);
  const notifier = new Notifier(socket, stateDir, log);
  const supervisor: Supervisor = new Supervisor({
    ...output,
    stateDir,
    clock: Date.now,
    policy: () => policyOf(host.plan.config),
    plans: () => host.plan.parts,
    onChange: () => {
      void publishSoon();
      void reportResidentsSoon();
    },
    onExecutorExit: (executor, exit, stderr) => broker.reportExit(executor, exit, stderr, limits.noteExit(executor)),
    onStandby: followBroker,
    onGivenUp: ({ name, state, vital }) => {
      if (!vital) return host.partChanged();
      code = state.lastExit?.code ?? ExitCode.unexpected;
      stop(`${name} failed and was not restarted`, 'none');
    },
  });
  const replan = (): HostPlan => planOf(host.plan.config);
  const host: HostParts = new HostParts(first, { supervisor, broker, log, onChange: publishSoon, replan });
  const limits: ExecutorLimits = new ExecutorLimits(host, supervisor, log);

  const standby = first.config.broker.enabled
    ? new StandbyWatch(socket, followBroker, () => host.hasResidents)
    : undefined;

  function followBroker(): void {
    if (standby !== undefined) host.follow(standby);
  }

  function publish(): void {
    if (hasEnded) return;
    const parts = supervisor.parts.map((part) => ({
      ...describePart(part),
      ...(part.resident && { resident: true }),
      lastError: limits.lastErrorOf(part) ?? supervisor.lastErrorOf(part.name),
      ...(standby && { crashed: part.executor !== undefined && part.state.hasCrashed }),
      leavesAfter: host.leavesAfter(part.name),
    }));
    const { source, bencher } = host.plan.config;
    try {
      writeUpStatus(stateDir, { config: file, source, bencher, startedAt, stopping: host.isStopping, parts });
    } catch (error) {
      // A full disk must not end the host.
      log('warn', 'up.status_unwritten', { reason: (error as Error).message });
    }
  }

  function stop(why: string, patience: Patience): void {
    if (host.isStopping) {
      log('warn', 'up.hurries', { why });
      for (const { name } of supervisor.parts) supervisor.hurry(name);
      void host.stop('none');
      return;
    }
    for (const end of stopWatches) end();
    // It returns once all have stopped, so "stopping" is never logged after "stopped".
    void tellWaits(host.plan, { why, patience }, log, host.stop(patience)).then(finish);
  }

  function stopIdle(): void {
    // A `submit --stdin -` may still be reading from a slow pipe.
    if (!readClaims(stateDir).some((claim) => claim.isAlive())) stop('nothing to do', 'all');
  }

  async function handle(request: UpRequest): Promise<UpChanges> {
    const isForStep = request.type === 'wake' || request.type === 'replan';
    if (host.isStopping && !isForStep) throw new CommandError(ExitCode.notRunning, 'the host is stopping');
    switch (request.type) {
      case 'stop':
        stop(`"${request.by}" asked for it`, 'unrepeatable');
        return NO_CHANGES;
      case 'drain':
        stop('"reelhost stop --drain" asked for it', 'all');
        return NO_CHANGES;
      case 'restart': {
        const restarted = partsNamed(request.name, supervisor.parts);
        log('info', 'up.restart_requested', { parts: restarted });
        for (const name of restarted) {
          if (request.patience === 'none') supervisor.hurry(name);
          void host.replace(name, request.patience);
        }
        return { ...NO_CHANGES, restarted };
      }
      case 'wake':
        host.wake(request.name);
        return NO_CHANGES;
      case 'replan':
        await host.change(replan());
        return NO_CHANGES;
      case 'reload':
        return reload();
    }
  }

  async function reload(): Promise<UpChanges> {
    if (reread === undefined || host.plan.config.source === undefined)
      throw new CommandError(ExitCode.usage, `"${file}" has no configuration file to reload`);
    const next = planOf(await reread());
    const changes = await checkReload(host.plan, next, (reason) => log('warn', 'up.part_unchecked', { reason }));
    if (host.isStopping) throw new CommandError(ExitCode.notRunning, 'the host is stopping');
    await host.change(next);
    limits.review();
    await guest.setRules(next.config.guest);
    notifier.configure(next.config.notify);
    if (changes.applied.includes('guest')) await rereadGate(socket);
    if (changes.applied.includes('restart') && !hasEnded) {
      endSilenceWatch();
      endSilenceWatch = watchSilence(socket, next.config.restart.silent_sec * 1_000, supervisor);
    }
    publish();
    log('info', 'up.reloaded', changes);
    return changes;
  }

  const endSignals = onStopSignal((signal) => stop(signal, signal === 'SIGINT' ? 'unrepeatable' : 'none'));
  // It outlasts the others: a stop must not wait for ever for the job of a frozen executor.
  let endSilenceWatch = watchSilence(socket, first.config.restart.silent_sec * 1_000, supervisor);
  const restart = (name: string): void => void host.replace(name, 'none');
  const stopWatches = [
    ...(first.config.loginSocket ? [watchExecutorSockets(socket, () => supervisor.parts, restart, log)] : []),
    watchNpm(() => stop('its parent npm process has exited', 'none')),
    ...(file === LOCAL_HOST ? [watchIdle(socket, stopIdle)] : []),
  ];
  try {
    // A command reads the status as soon as it has its reply.
    serveRequests(stateDir, log, (request) => handle(request).finally(publish));
    log('info', 'up.starts', { version, config: file, stateDir, socket: first.config.loginSocket ?? socket });
    notifier.configure(first.config.notify);
    host.start(isLazy);
    limits.review();
    publish();
    // A command that was queued before this status has found no supervisor to ask for its executor.
    const plan = replan();
    if (plan.parts.length > first.parts.length) await host.change(plan).catch(() => undefined);
    await finished;
  } finally {
    hasEnded = true;
    limits.end();
    await notifier.end();
    for (const end of [endSignals, endSilenceWatch, guest.end, ...stopWatches]) end();
    standby?.end();
    removeUpStatus(stateDir);
  }
  log(code === ExitCode.done ? 'info' : 'error', 'up.stopped', { exitCode: code });
  return code;
}

/** Logs the local jobs that a stop may interrupt, and the remote ones that it waits for. */
async function tellWaits(
  { config, parts }: HostPlan,
  { why, patience }: { readonly why: string; readonly patience: Patience },
  log: UpLog,
  end: Promise<void>,
): Promise<void> {
  const limitMs = Math.max(config.bridge?.drain_limit_sec ?? 0, config.bencher?.drain_limit_sec ?? 0) * 1_000;
  const until = Date.now() + limitMs;
  const heldJobs = async (): Promise<string[]> =>
    (await readRemoteJobs(config.stateDir)).map((job) => `${job.name ?? job.jobType} ${job.jobId.slice(0, 8)}`);
  const [jobs, broker] = await Promise.all([heldJobs(), readBrokerStatus(config.socket, ANSWER_WITHIN_MS)]);
  const awaited =
    awaitedJobs(
      broker,
      parts.map(({ executor }) => executor),
      patience,
    ) ?? [];
  const cutOff = (broker.activity?.running ?? [])
    .filter(({ id, from }) => from === 'local' && !awaited.some(({ jobId }) => jobId === id))
    .filter(({ id }) => !mayEndWithScript(broker, id, awaited))
    .map(({ what }) => what);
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
