/** Serves a `[[task]]` with `gateway`: each of its jobs runs on a host that offers the task. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Logger, LogLevel } from '@reelhost/daemon/log/daemon-log';
import { withCaFile } from '@reelhost/daemon/net/http-client';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { sentAttributes } from '@reelhost/daemon/tasks/command-task';
import {
  caFileProblem,
  type FleetTaskSettings,
  fleetTaskFaults,
  readToken,
} from '@reelhost/daemon/tasks/fleet-task-settings';
import { inputLimitsOf } from '@reelhost/daemon/tasks/offered-args';
import { firstFault, takeSettings } from '@reelhost/daemon/tasks/settings';
import { Engine } from '@reelhost/engine';
import { CONTACT } from '@reelhost/engine/internal';
import { createExecutor, type JsonObject, type TaskDefinition, TaskError } from '@reelhost/sdk';
import { runExecutor } from '@reelhost/session-ops/executor-shell';
import { describeOptions, readOptions, SESSION_OPTIONS, UsageError } from '@reelhost/session-ops/options';
import { hostStartedAt, submittedAt } from '../files/job-origin.js';
import { eventsTo } from '../task/task-process.js';
import { PackCache } from './inputs/pack-cache.js';
import { SavedCheck } from './inputs/saved-check.js';
import { SEND_FLAGS, settingsOfSendFlags } from './previous-flags.js';
import { Sender } from './send.js';
import { SentContact } from './sent-contact.js';
import { runSent, type SentTask } from './sent-run.js';
import { untilStopped } from './until-stopped.js';

const OPTIONS = { socket: SESSION_OPTIONS.socket, 'log-level': SESSION_OPTIONS['log-level'] } as const;

interface Start {
  readonly settings: FleetTaskSettings;
  readonly socket: string | undefined;
  readonly logLevel: LogLevel;
}

export function serveSent(argv: readonly string[]): Promise<number> {
  return runExecutor<Start>({
    name: 'command',
    usage: describeOptions(OPTIONS),
    read: () => read(argv),
    logLevel: ({ logLevel }) => logLevel,
    serve: (start, log) => withCaFile(start.settings.ca_file, () => serve(start, log)),
  });
}

function read(argv: readonly string[]): Start | 'help' | 'check' {
  const flags = readOptions(
    { ...SEND_FLAGS, ...OPTIONS },
    argv.filter((word) => word !== '--check'),
  );
  if (typeof flags === 'string') return flags;
  const settings = takeSettings<FleetTaskSettings>() ?? settingsOfSendFlags(flags);
  const fault = firstFault(fleetTaskFaults(settings)) ?? caFileProblem(settings);
  if (fault !== undefined) throw new UsageError(fault);
  if (!argv.includes('--check')) return { settings, socket: flags.socket, logLevel: flags['log-level'] };
  try {
    readToken(settings);
  } catch (cause) {
    throw new UsageError((cause as Error).message, { cause });
  }
  return 'check';
}

function serve({ settings, socket }: Start, log: Logger): Promise<void> {
  const { name, gateway, org, inputs, concurrency, timeout_sec: timeoutSec } = settings;
  const defaults = (settings.defaults ?? {}) as JsonObject;
  let current: { readonly token: string; readonly engine: Engine } | undefined;
  const contact = new SentContact(
    gateway,
    (jobId) => submittedAt(socket, jobId),
    () => hostStartedAt(socket),
  );
  const task: SentTask = {
    name,
    gateway,
    tokenFile: settings.token_file ?? '',
    defaults,
    labels: settings.labels ?? [],
    inputs: inputs ?? [],
    needsFile: inputs === undefined,
    inputLimits: inputLimitsOf(settings),
    packCache: new PackCache(() => task.engine().files),
    savedCheck: new SavedCheck(socket, defaults['out']),
    socket,
    maxOutputBytes: settings.max_output_bytes ?? Number(SESSION_OPTIONS['max-output-bytes'].initial),
    replace: settings.replace,
    sender: new Sender(),
    contact: (job) => contact.for(job),
    // Jobs share an engine client, so that their uploads wait in one queue. The token is read on each call, so that a
    // corrected token takes effect without a restart.
    engine() {
      const token = tokenOf(settings);
      const access = { gateway, token, ...(org !== undefined && { orgId: org }), [CONTACT]: contact.current };
      if (current?.token !== token) current = { token, engine: new Engine(access) };
      return current.engine;
    },
  };
  const trusting = AsyncLocalStorage.snapshot();
  const definition: TaskDefinition = {
    idempotent: true,
    maxTimeoutMs: timeoutSec && timeoutSec * 1_000,
    attributes: { ...sentAttributes(gateway, inputs, defaults), keepsResults: true },
    handler: (args, job) => trusting(() => runSent(task, args, job)),
  };
  const executor = createExecutor({
    socketPath: socket,
    maxConcurrency: concurrency,
    software: `reelhost-executor-fleet/${ownVersion(import.meta.url)}`,
    // sent-output.ts writes the job's output files itself.
    keepOutput: false,
    onEvent: eventsTo(log),
    tasks: { [name]: definition },
  });
  return untilStopped(executor, log, { task: name, concurrency }).finally(() => task.packCache.close());
}

function tokenOf(settings: FleetTaskSettings): string {
  try {
    return readToken(settings);
  } catch (error) {
    throw new TaskError('token_missing', (error as Error).message);
  }
}
