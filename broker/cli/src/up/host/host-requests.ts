/** Answers the requests that other commands send to `up`. */
import { faultyFileWarning } from '../../client/health/faulty-files.js';
import { NO_CHANGES, type UpChanges, type UpRequest } from '../../client/host/requests.js';
import type { UpConfig } from '../../config/config.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { checkReload, partsNamed } from '../plan/changes.js';
import type { HostPlan } from '../plan/host-plan.js';
import type { HostPieces } from './host-pieces.js';
import type { HostStatus } from './host-status.js';
import type { HostStop } from './host-stop.js';
import type { HostWatches } from './host-watches.js';

/** What a request may act on. */
export interface RequestDependencies extends HostPieces {
  readonly status: HostStatus;
  readonly stop: HostStop;
  readonly watches: HostWatches;
  readonly planOf: (config: UpConfig) => HostPlan;
  /** Reads the configuration again. */
  readonly reread: (() => Promise<UpConfig>) | undefined;
}

/** Carries out a request, and resolves with the changes that it has begun. @throws CommandError */
export async function answerRequest(request: UpRequest, deps: RequestDependencies): Promise<UpChanges> {
  const { host, supervisor, stop, log, planOf } = deps;
  const isForStep = request.type === 'wake' || request.type === 'replan';
  if (host.isStopping && !isForStep) throw new CommandError(ExitCode.notRunning, 'the host is stopping');
  switch (request.type) {
    case 'stop':
      stop.begin(`"${request.by}" asked for it`, 'unrepeatable');
      return NO_CHANGES;
    case 'drain':
      stop.begin('"reelhost stop --drain" asked for it', 'all');
      return NO_CHANGES;
    case 'restart': {
      const restarted = partsNamed(request.name, supervisor.parts);
      log('info', 'up.restart_requested', { parts: restarted });
      for (const name of restarted) {
        if (request.patience === 'none') supervisor.hurry(name);
        host.replace(name, request.patience);
      }
      return { ...NO_CHANGES, restarted };
    }
    case 'wake':
      supervisor.retryFault(request.name);
      host.wake([request.name]);
      return NO_CHANGES;
    case 'replan':
      await host.change(planOf(host.plan.config));
      return NO_CHANGES;
    case 'reload':
      return reload(deps);
  }
}

async function reload({ host, status, watches, log, planOf, reread }: RequestDependencies): Promise<UpChanges> {
  const { file, source } = host.plan.config;
  if (reread === undefined || source === undefined)
    throw new CommandError(ExitCode.usage, `"${file}" has no configuration file to reload`);
  const next = planOf({ ...(await reread()), formerParts: host.plan.parts.map(({ name }) => name) });
  const changes = await checkReload(host.plan, next, (reason, part) =>
    log('warn', 'up.part_unchecked', { part, reason }),
  );
  if (host.isStopping) throw new CommandError(ExitCode.notRunning, 'the host is stopping');
  await host.change(next);
  await watches.follow(next.config, changes.applied);
  status.publish();
  logFaultyFiles(next.config, log);
  log('info', 'up.reloaded', changes);
  return changes;
}

export function logFaultyFiles({ faultyFiles = [] }: UpConfig, log: HostPieces['log']): void {
  for (const { message, fix } of faultyFiles.map(faultyFileWarning))
    log('warn', 'up.file_faulty', { reason: `${message}; ${fix}` });
}
