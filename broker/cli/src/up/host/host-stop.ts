/**
 * Begins a host's stop, and logs its progress. After SIGINT the stop waits for jobs that cannot run again. After
 * SIGTERM or SIGHUP it does not, because their sender has a deadline. A second signal forces the stop, unless it is a
 * SIGHUP, or a SIGTERM right after a SIGHUP. If the broker or a bridge is given up, the host ends with that component's
 * exit code.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { readClaims } from '@reelhost/daemon/commands/order-claims';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { readBrokerStatus } from '../../client/health/broker-status.js';
import { awaitedJobs, mayEndWithScript, type Patience } from '../../client/host/patience.js';
import { readRemoteJobs } from '../../client/state-dir/bridge-status.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import { LOCAL_HOST } from '../../config/local-host-config.js';
import type { PartView } from '../../config/part.js';
import { ExitCode } from '../../exit-codes.js';
import { watchExecutorSockets } from '../os/executor-sockets.js';
import { watchNpm } from '../os/npm-watch.js';
import type { HostPlan } from '../plan/host-plan.js';
import { watchIdle } from './host-idle.js';
import type { HostPieces } from './host-pieces.js';

/** Interval between two lines about the remote jobs that a stop waits for. */
const LOG_EVERY_MS = 15_000;
const ANSWER_WITHIN_MS = 200;
/** How long a stopped host may take to exit after a signal. A probe of a hung mount delays its exit by two seconds. */
const EXIT_WITHIN_MS = 5_000;

export class HostStop {
  exitCode: number = ExitCode.done;
  #finish = (): void => {};
  /** Resolves when the last process is gone. */
  readonly finished: Promise<void> = new Promise((resolve) => {
    this.#finish = resolve;
  });
  readonly #pieces: HostPieces;
  readonly #endSignals: () => void;
  /**
   * These functions end the monitors that could otherwise restart a component, or request a second stop, while the host
   * is stopping.
   */
  readonly #endWatches: readonly (() => void)[];

  /** Lets the signals begin or force the stop until {@link end}. */
  constructor(pieces: HostPieces) {
    const { host, supervisor, log } = pieces;
    const { file, stateDir, socket, loginSocket } = host.plan.config;
    const restart = (name: string): void => host.replace(name, 'none');
    const stopIdle = (): void => {
      // Keep running while a command is submitting a job, because `submit --stdin -` may be reading from a slow pipe.
      if (!readClaims(stateDir).some((claim) => claim.isAlive())) this.begin('nothing to do', 'all');
    };
    this.#pieces = pieces;
    this.#endSignals = onStopSignal((signal) => this.begin(signal, signal === 'SIGINT' ? 'unrepeatable' : 'none'));
    this.#endWatches = [
      ...(loginSocket ? [watchExecutorSockets(socket, () => supervisor.parts, restart, log)] : []),
      watchNpm(() => this.begin('its parent npm process has exited', 'none')),
      ...(file === LOCAL_HOST ? [watchIdle(socket, stopIdle)] : []),
    ];
  }

  /** Begins the stop. A second call forces it. */
  begin(why: string, patience: Patience): void {
    const { host, supervisor, log } = this.#pieces;
    if (host.isStopping) {
      log('warn', 'up.hurries', { why });
      for (const { name } of supervisor.parts) supervisor.hurry(name);
      void host.stop('none');
      return;
    }
    for (const end of this.#endWatches) end();
    supervisor.noteHostStop();
    // Finish only after the logging has returned, so that "stopping" is never logged after "stopped".
    void logWaits(host.plan, { why, patience }, log, host.stop(patience)).then(this.#finish);
  }

  /**
   * Stops the host because the broker or a bridge was given up. The stop begins only once `after` has resolved, so that
   * `[notify]` can first read the host's problems.
   */
  beginAfterFailure({ name, state }: PartView, after?: Promise<void>): void {
    this.exitCode = state.lastExit?.code ?? ExitCode.unexpected;
    const begin = (): void => this.begin(`${name} failed and was not restarted`, 'none');
    if (after === undefined) begin();
    else void after.then(begin);
  }

  /**
   * After this call, a signal ends the process only if its event loop still runs {@link EXIT_WITHIN_MS} later, because
   * the sender cannot know that the stop has just ended.
   */
  end(): void {
    // Add the new handlers before removing the old ones, so that no signal falls between them.
    const endLateSignals = onStopSignal((signal) => {
      setTimeout(() => {
        endLateSignals();
        process.kill(process.pid, signal);
      }, EXIT_WITHIN_MS).unref();
    });
    for (const end of [this.#endSignals, ...this.#endWatches]) end();
  }
}

/** Logs the local jobs that a stop may interrupt, and the remote ones that it waits for. */
async function logWaits(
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
    if (await Promise.race([end.then(() => true), wait(LOG_EVERY_MS, false, { ref: false })])) return;
    const jobs = await heldJobs();
    if (jobs.length > 0) log('info', 'up.waits', { jobs, leftMs: Math.max(0, until - Date.now()) });
  }
}
