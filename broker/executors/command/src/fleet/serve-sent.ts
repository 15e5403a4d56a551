/** Serves a `[[task]]` with `gateway`: each of its jobs runs on a host that offers the task. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { readFailureOf, readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { withCaFile } from '@reelhost/daemon/net/http-client';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { sentAttributes } from '@reelhost/daemon/tasks/command-task';
import { DEFAULT_INPUT_LIMITS, TOKEN_FILE_VARIABLE } from '@reelhost/daemon/tasks/offers';
import { Engine } from '@reelhost/engine';
import { CONTACT } from '@reelhost/engine/internal';
import { createExecutor, type JsonObject, type TaskDefinition, TaskError } from '@reelhost/sdk';
import { runExecutor } from '@reelhost/session-ops/executor-shell';
import {
  anyText,
  describeOptions,
  type OptionValues,
  readOptions,
  SESSION_OPTIONS,
  UsageError,
  wholeNumber,
} from '@reelhost/session-ops/options';
import { hostStartedAt, submittedAt } from '../files/job-origin.js';
import { REPLACE_OPTION } from '../task/options.js';
import { eventsTo } from '../task/task-process.js';
import { PackCache } from './inputs/pack-cache.js';
import { SavedCheck } from './inputs/saved-check.js';
import { Sender } from './send.js';
import { SentContact } from './sent-contact.js';
import { runSent, type SentTask } from './sent-run.js';
import { untilStopped } from './until-stopped.js';

const OPTIONS = {
  task: { value: 'NAME', help: 'the name of the task', initial: '', read: anyText },
  gateway: { value: 'URL', help: 'the address of the gateway', initial: '', read: anyText },
  'token-file': {
    value: 'FILE',
    help: "the gateway's internal token",
    variable: TOKEN_FILE_VARIABLE,
    initial: '',
    read: anyText,
  },
  'ca-file': {
    value: 'FILE',
    help: 'PEM file with an additional CA',
    // Validate the file here, but return its path. The file is read again later, because `reelhost join` may replace
    // it.
    read(path: string): string {
      SESSION_OPTIONS['ca-file'].read(path);
      return path;
    },
  },
  org: { value: 'NAME', help: 'the organisation whose hosts do the work', read: anyText },
  labels: {
    value: 'JSON',
    help: 'array of the labels that a host must have',
    initial: '[]',
    read: (json: string): string[] => JSON.parse(json),
  },
  defaults: {
    value: 'JSON',
    help: 'arguments that a job omits',
    initial: '{}',
    read: (json: string): JsonObject => JSON.parse(json),
  },
  inputs: {
    value: 'JSON',
    help: 'array of the arguments whose files and folders travel; with it, a job needs no file',
    read: (json: string): string[] => JSON.parse(json),
  },
  'max-input-files': {
    value: 'N',
    help: 'all files and folders of a job together',
    initial: String(DEFAULT_INPUT_LIMITS.maxFiles),
    read: wholeNumber(1),
  },
  'max-input-bytes': {
    value: 'N',
    help: 'all inputs of a job together',
    initial: String(DEFAULT_INPUT_LIMITS.maxBytes),
    read: wholeNumber(1),
  },
  concurrency: { value: 'N', help: 'jobs at a time', initial: '1', read: wholeNumber(1, 64) },
  'timeout-sec': { value: 'N', help: 'upper bound for the timeout of a job', read: wholeNumber(1) },
  'max-output-bytes': { ...SESSION_OPTIONS['max-output-bytes'], help: 'all outputs of a job together' },
  replace: REPLACE_OPTION,
  socket: SESSION_OPTIONS.socket,
  'log-level': SESSION_OPTIONS['log-level'],
} as const;
type Options = OptionValues<typeof OPTIONS>;

export function serveSent(argv: readonly string[]): Promise<number> {
  return runExecutor<Options>({
    name: 'command',
    usage: describeOptions(OPTIONS),
    read: () => read(argv),
    logLevel: (options) => options['log-level'],
    serve: (options, log) => withCaFile(options['ca-file'], () => serve(options, log)),
  });
}

function read(argv: readonly string[]): Options | 'help' | 'check' {
  const options = readOptions(
    OPTIONS,
    argv.filter((word) => word !== '--check'),
  );
  if (typeof options === 'string' || !argv.includes('--check')) return options;
  try {
    readToken(options['token-file']);
  } catch (cause) {
    throw new UsageError((cause as Error).message, { cause });
  }
  return 'check';
}

function serve(options: Options, log: Logger): Promise<void> {
  const { task: name, gateway, org, defaults, concurrency, 'timeout-sec': timeoutSec } = options;
  let current: { readonly token: string; readonly engine: Engine } | undefined;
  const contact = new SentContact(
    gateway,
    (jobId) => submittedAt(options.socket, jobId),
    () => hostStartedAt(options.socket),
  );
  const task: SentTask = {
    name,
    gateway,
    tokenFile: options['token-file'],
    defaults,
    labels: options.labels,
    inputs: options.inputs ?? [],
    needsFile: options.inputs === undefined,
    inputLimits: { maxFiles: options['max-input-files'], maxBytes: options['max-input-bytes'] },
    packCache: new PackCache(() => task.engine().files),
    savedCheck: new SavedCheck(options.socket, defaults['out']),
    socket: options.socket,
    maxOutputBytes: options['max-output-bytes'],
    replace: options.replace,
    sender: new Sender(),
    contact: (job) => contact.for(job),
    // Jobs share an engine client, so that their uploads wait in one queue. The token is read on each call, so that a
    // corrected token takes effect without a restart.
    engine() {
      const token = readToken(options['token-file']);
      const access = { gateway, token, ...(org !== undefined && { orgId: org }), [CONTACT]: contact.current };
      if (current?.token !== token) current = { token, engine: new Engine(access) };
      return current.engine;
    },
  };
  const trusting = AsyncLocalStorage.snapshot();
  const definition: TaskDefinition = {
    idempotent: true,
    maxTimeoutMs: timeoutSec && timeoutSec * 1_000,
    attributes: { ...sentAttributes(gateway, options.inputs, defaults), keepsResults: true },
    handler: (args, job) => trusting(() => runSent(task, args, job)),
  };
  const executor = createExecutor({
    socketPath: options.socket,
    maxConcurrency: concurrency,
    software: `reelhost-executor-fleet/${ownVersion(import.meta.url)}`,
    // sent-output.ts writes the job's output files itself.
    keepOutput: false,
    onEvent: eventsTo(log),
    tasks: { [name]: definition },
  });
  return untilStopped(executor, log, { task: name, concurrency }).finally(() => task.packCache.close());
}

/** Reads the token. Errors do not quote the path, because the user may have given the token itself by mistake. */
function readToken(file: string): string {
  let token: string;
  try {
    token = readSettingsFile(file).trim();
  } catch (cause) {
    throw new TaskError('token_missing', `token_file cannot be read (${readFailureOf(cause)})`);
  }
  if (/^[ -~]+$/.test(token)) return token;
  throw new TaskError(
    'token_missing',
    "token_file must hold a sender's token or the gateway's internal token, on one line",
  );
}
