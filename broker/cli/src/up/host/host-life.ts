/**
 * Runs a host from the start of its first process to the exit of its last. It connects the supervisor, the host's state
 * machine, the background monitors and the handler of other commands' requests.
 */

import { serveRequests } from '../../client/host/requests.js';
import { removeUpStatus } from '../../client/state-dir/status-file.js';
import type { UpConfig } from '../../config/config.js';
import { insecureDevWarnings } from '../../config/insecure-dev.js';
import { DEFAULT_RESTART_POLICY, type RestartPolicy } from '../../core/supervisor/supervision.js';
import { ExitCode } from '../../exit-codes.js';
import { version } from '../../version.js';
import type { UpOutput } from '../components/log.js';
import { Supervisor } from '../components/supervisor.js';
import { watchGuest } from '../guest/guest-watch.js';
import type { HostPlan } from '../plan/host-plan.js';
import { BrokerLink } from './broker-link.js';
import { ExecutorLimits } from './executor-limits.js';
import { HostParts } from './host-parts.js';
import { answerRequest, logFaultyFiles } from './host-requests.js';
import { HostStatus } from './host-status.js';
import { HostStop } from './host-stop.js';
import { HostWatches } from './host-watches.js';

/**
 * Runs the host until it is stopped, and returns the exit code.
 * @param reread reads the configuration again
 * @param isLazy the ffmpeg executor starts with its first job
 */
export async function runHost(
  first: HostPlan,
  output: UpOutput,
  planOf: (config: UpConfig) => HostPlan,
  reread?: () => Promise<UpConfig>,
  isLazy = false,
): Promise<number> {
  const { log } = output;
  const { file, stateDir, socket, loginSocket } = first.config;
  // Put the `[guest]` rules in force before `HostStop` catches signals, and before any component can take work.
  const guest = await watchGuest(first.config, log);
  const broker = new BrokerLink(first.config);
  const supervisor: Supervisor = new Supervisor({
    ...output,
    stateDir,
    clock: Date.now,
    policy: () => restartPolicyOf(host.plan.config),
    plans: () => host.plan.parts,
    onChange: () => {
      void status.publishSoon();
      void watches.reportResidentsSoon();
    },
    onExecutorExit: (executor, exit, stderr) => broker.reportExit(executor, exit, stderr, limits.noteExit(executor)),
    onStandby: () => watches.followBroker(),
    onGivenUp: (part) =>
      part.vital ? stop.beginAfterFailure(part, watches.noteGivenUp(part.name)) : host.updatePolicy(),
  });
  const replan = (): HostPlan => planOf(host.plan.config);
  const host: HostParts = new HostParts(first, {
    supervisor,
    broker,
    log,
    replan,
    onChange: () => status.publishSoon(),
  });
  const limits: ExecutorLimits = new ExecutorLimits(host, supervisor, log);
  const pieces = { host, supervisor, limits, log };
  const status: HostStatus = new HostStatus(pieces);
  const stop: HostStop = new HostStop(pieces);
  const watches: HostWatches = new HostWatches(pieces, guest);
  const requested = { ...pieces, status, stop, watches, planOf, reread };
  try {
    // Publish the status before replying, because a command reads it as soon as it has the reply.
    serveRequests(stateDir, log, (request) => answerRequest(request, requested).finally(() => status.publish()));
    log('info', 'up.starts', { version, config: file, stateDir, socket: loginSocket ?? socket });
    for (const { message, fix } of insecureDevWarnings(first.config))
      log('warn', 'up.insecure_dev', { reason: `${message}; ${fix}` });
    logFaultyFiles(first.config, log);
    watches.start();
    host.start(isLazy);
    status.publish();
    // Plan again, in case the host's first queued command was submitted before the status file was written. Its
    // submitter then found no `up` that it could ask to add the executor for commands.
    const plan = replan();
    if (plan.parts.length > first.parts.length) await host.change(plan).catch(() => undefined);
    await stop.finished;
  } finally {
    status.end();
    await watches.end();
    removeUpStatus(stateDir);
    stop.end();
  }
  log(stop.exitCode === ExitCode.done ? 'info' : 'error', 'up.stopped', { exitCode: stop.exitCode });
  return stop.exitCode;
}

function restartPolicyOf({ restart }: UpConfig): RestartPolicy {
  return {
    ...DEFAULT_RESTART_POLICY,
    firstPauseMs: restart.first_pause_ms,
    maxPauseMs: restart.max_pause_ms,
    maxDeaths: restart.max_deaths,
    windowMs: restart.window_sec * 1_000,
  };
}
