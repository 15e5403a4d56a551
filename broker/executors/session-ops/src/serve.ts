/**
 * Runs an executor that serves sessions. The executor defines its tasks, its own ops and the services that they need.
 * This file adds option parsing, logging, signal handling, the guard, transfers, and the ops that every session has.
 *
 * At the start it reads the options, kills the processes that dead executors have left, starts the guard, creates a
 * scratch folder, calls the executor's `open`, and registers the tasks. After a signal, or if the broker refuses the
 * executor for good, the running ops finish or are stopped. Then it calls `close` and removes the scratch folder.
 *
 * Under `reelhost up`, a failure to read `--ca-file`, to create the scratch folder or in `open` does not end the
 * process. It is reported as a fault (see `ExecutorFault`), and the setup is retried.
 */

import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import type { ExecutorFault } from '@reelhost/daemon/host/executor-fault';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { createExecutor, type JsonObject, type TaskContext, type TaskDefinition, TaskError } from '@reelhost/sdk';
import { SourceCache } from './cache/source-cache.js';
import { settledLine } from './core/settled-line.js';
import { ExecutorLink, retriesFaults } from './executor-link.js';
import { runExecutor } from './executor-shell.js';
import type { OpTable, Services } from './ops/op.js';
import {
  describeOptions,
  type OptionTable,
  type OptionValues,
  readOptions,
  SESSION_OPTIONS,
  UsageError,
} from './options.js';
import { createGuardian } from './process/guardian.js';
import { markerSequence, ownerMarker, sweepOrphans } from './process/marker.js';
import { defaultOpMemoryBytes } from './process/op-memory.js';
import { describeSharedBreach } from './process/resource-errors.js';
import { ResourceWatch, resourceBounds } from './process/resource-watch.js';
import { openScratch } from './process/scratch.js';
import { holdAware, WorkHold } from './process/work-hold.js';
import { IDEMPOTENT_SESSION_OPS, runSessionOp, SESSION_OPS } from './session-task.js';
import { createTransport } from './transfer/transport.js';

/** What an executor adds to the ops of every session. `Own` are the services of its ops, `Table` its options. */
export interface SessionExecutor<Own extends object = object, Table extends OptionTable = OptionTable> {
  /** Names the executor in its log and at the broker. */
  readonly name: string;
  /** The description in `--help`. */
  readonly about: string;
  readonly tasks: readonly string[];
  readonly ops: OpTable<Services & Own>;
  /** The executor's own ops that may run again after an interruption. */
  readonly idempotentOps?: readonly string[];
  /** The executor's own ops that only handle files, and so run without the resources that its other jobs need. */
  readonly fileOps?: readonly string[];
  readonly options?: Table;
  /** A task that the host's owner submits directly, without a session. It may run again after an interruption. */
  readonly local?: {
    readonly task: string;
    run(context: LocalContext, services: Services & Own): Promise<JsonObject>;
  };
  /** Prepares what the executor's ops need. @throws ExecutorUnusable when this computer lacks something */
  open?(host: ExecutorHost<Table>): Promise<Opened<Own>>;
  /** Converts an error of `open` into the fault that `reelhost health` shows. Undefined selects a generic fault. */
  faultOf?(error: Error): ExecutorFault | undefined;
}

/**
 * What a local task receives. It omits the job's arguments, which are untrusted because any client of the broker's
 * socket can submit a job.
 */
export type LocalContext = Pick<TaskContext, 'jobId' | 'terms' | 'signal' | 'progress'> &
  Partial<Pick<TaskContext, 'executionId' | 'attempt' | 'timeoutMs' | 'units' | 'cards' | 'stepRules'>>;

/** What `open` receives. */
export interface ExecutorHost<Table extends OptionTable = OptionTable> {
  readonly options: OptionValues<Table & typeof SESSION_OPTIONS>;
  readonly log: Logger;
  /** A private folder, removed at the end. */
  readonly scratch: string;
  /** Returns a marker for the next child process; see process/marker.ts. */
  nextMarker(): string;
  /**
   * Registers the executor's tasks with these attributes. Passing undefined withdraws the tasks, and `reelhost health`
   * shows `fault`.
   */
  offer(attributes: JsonObject | undefined, fault?: ExecutorFault): void;
}

/** What `open` prepared. */
export interface Opened<Own extends object> {
  readonly services: Own;
  /** Facts about the tasks, for the gateway and for `reelhost status`. */
  readonly attributes?: JsonObject;
  /** If set, the executor reports this fault, and registers no tasks until it calls `offer` with attributes. */
  readonly fault?: ExecutorFault;
  /** Tries at once to clear the fault that the executor has reported. Never rejects. */
  retry?(): Promise<unknown>;
  close?(): Promise<void> | void;
}

/**
 * Runs an executor until a signal ends it. `argv` holds only the arguments, without the paths of node and the script.
 * @returns the exit code: 0 after a normal stop, 1 after an unexpected error, 2 for a usage error, and 78 if the
 * executor cannot work on this computer
 */
export async function serveSessions<Own extends object, Table extends OptionTable>(
  executor: SessionExecutor<Own, Table>,
  argv: readonly string[],
): Promise<number> {
  const table = { ...SESSION_OPTIONS, ...executor.options } as typeof SESSION_OPTIONS & Table;
  const usage = `usage: reelhost executor ${executor.name} [options]\n\n${executor.about}\n\n${describeOptions(table)}`;
  // Under `reelhost up`, do not read `--ca-file` yet. Each attempt at the executor's setup reads it instead, so that an
  // unreadable file is retried and is not a usage error.
  const isDeferred = retriesFaults() && !argv.includes('--check');
  const first = isDeferred ? { ...table, 'ca-file': { ...table['ca-file'], read: () => '' } } : table;
  const reread = () => readOptions(table, argv) as OptionValues<typeof table>;
  return runExecutor<OptionValues<typeof table>>({
    name: executor.name,
    usage,
    read: () => readOptions<typeof table>(first, argv),
    logLevel: (options: OptionValues<typeof SESSION_OPTIONS>) => options['log-level'],
    serve: (options, log) => serve(executor, options, isDeferred ? reread : () => options, log),
  });
}

async function serve<Own extends object, Table extends OptionTable>(
  definition: SessionExecutor<Own, Table>,
  options: OptionValues<typeof SESSION_OPTIONS>,
  readValues: () => OptionValues<typeof SESSION_OPTIONS & Table>,
  log: Logger,
): Promise<void> {
  const owner = ownerMarker();
  const nextMarker = markerSequence(owner);
  const swept = sweepOrphans();
  if (swept > 0) log.warn({ event: 'orphans.ended', count: swept }, 'ended processes that a dead executor had left');
  const guardian = createGuardian(owner);
  const executor = createExecutor({
    socketPath: options.socket,
    runtimeId: options['runtime-id'],
    maxConcurrency: options.concurrency,
    software: `reelhost-executor-${definition.name}/${ownVersion(import.meta.url)}`,
    keepOutput: false,
    onEvent: (event, fields) => log.debug({ event, ...fields }),
  });
  const link = new ExecutorLink(executor, log);
  let scratch: string | undefined;
  let ca: string | undefined;
  let transport: Services['transport'] | undefined;
  let opened: Opened<Own> | undefined;
  const taskKeys = [...definition.tasks, ...(definition.local ? [definition.local.task] : [])];
  const hold = new WorkHold();
  const unfollow = hold.follow(options['state-dir']);
  let defineAll: ((attributes: JsonObject) => Record<string, TaskDefinition>) | undefined;
  const offer = (attributes: JsonObject | undefined, fault?: ExecutorFault): void => {
    // Ignore calls before `open` has returned, because its result decides which tasks are registered first.
    if (defineAll === undefined) return;
    link.setFault(fault);
    const tasks = attributes === undefined ? {} : defineAll(attributes);
    for (const task of taskKeys) if (!(task in tasks)) executor.removeTask(task);
    for (const [task, made] of Object.entries(tasks)) executor.setTask(task, made);
  };
  const open = async (): Promise<void> => {
    const values = readValues();
    ca = (values as OptionValues<typeof SESSION_OPTIONS>)['ca-file'];
    if (scratch !== undefined) await removeTree(scratch);
    scratch = await openScratch(definition.name);
    opened = await definition.open?.({ options: values, log, scratch, nextMarker, offer });
  };
  try {
    await guardian.start();
    const isOpen = await link.untilOpen(
      open,
      (error) => definition.faultOf?.(error) ?? startFault(definition.name, error),
    );
    if (!isOpen) return;
    transport = createTransport({
      ...(ca === undefined ? {} : { ca }),
      allowStores: options['allow-store'],
      onRefused: (store) =>
        log.warn(
          { event: 'store.refused', store },
          `refused the object store ${store}: it has no public address, or uses plain http`,
        ),
    });
    // The executor may change its own services while it runs, so its object is extended and not copied.
    const services = Object.assign(opened?.services ?? ({} as Own), {
      transport,
      guardian,
      nextMarker,
      maxOutputBytes: options['max-output-bytes'],
      sessionQuotaBytes: options['session-quota-bytes'],
      sessionMaxFiles: options['session-max-files'],
      resources: new ResourceWatch(
        resourceBounds(options['op-memory-bytes'] ?? defaultOpMemoryBytes(), options['op-processes']),
        options.priority,
        (breach, jobId) => {
          const ofJob = jobId === undefined ? '' : ` of job ${jobId.slice(0, 8)}`;
          log.warn({ event: 'memory.killed', jobId }, describeSharedBreach(`the killed program${ofJob}`, breach));
        },
      ),
      executorName: definition.name,
      priority: options.priority,
      hold,
      sourceCache: sourceCacheOf(options, opened?.services ?? {}, log),
    });
    const ops = Object.entries({ ...SESSION_OPS, ...definition.ops }).flatMap(([name, op]) =>
      op === undefined ? [] : [name],
    );
    const inherited = Object.keys(SESSION_OPS).filter((name) => !Object.hasOwn(definition.ops, name));
    const fileOps = [...inherited, ...(definition.fileOps ?? [])];
    const define = (attributes: JsonObject): TaskDefinition => {
      const facts = { maxOutputBytes: options['max-output-bytes'], container: 'none', ops, ...attributes };
      const sourceCache = options['source-cache-bytes'] ?? 'default';
      return taskDefinition(definition, services, { ...facts, sourceCache, fileOps }, log);
    };
    const { local } = definition;
    defineAll = (attributes) => ({
      ...Object.fromEntries(definition.tasks.map((task) => [task, define(attributes)])),
      ...(local && { [local.task]: localDefinition(local, services, log) }),
    });
    const attributes = opened?.attributes ?? {};
    offer(opened?.fault === undefined ? attributes : undefined, opened?.fault);
    const facts = Object.entries(attributes).filter(([, value]) => typeof value !== 'object');
    await link.untilStopped({ concurrency: options.concurrency, ...Object.fromEntries(facts) }, () =>
      opened?.retry?.(),
    );
  } finally {
    unfollow();
    await opened?.close?.();
    transport?.close();
    await guardian.stop();
    if (scratch !== undefined) await removeTree(scratch);
  }
}

function startFault(name: string, error: Error): ExecutorFault {
  const hint =
    error instanceof UsageError ? 'restore that file' : 'check that the temporary folder exists and has free space';
  const fix = `${hint}; work resumes automatically`;
  return { code: 'executor_unavailable', message: `executor ${name} cannot start: ${error.message}`, fix };
}

function sourceCacheOf(
  { 'state-dir': stateDir, 'source-cache-bytes': limitBytes }: OptionValues<typeof SESSION_OPTIONS>,
  { diskReserveBytes = 0 }: Partial<Services>,
  log: Logger,
): NonNullable<Services['sourceCache']> {
  // Trim the cache, because the limit may be lower than at the last start.
  if (stateDir !== undefined && limitBytes !== undefined) new SourceCacheFolder(stateDir).trim(limitBytes);
  // Ops share one cache object, because it tracks the evictions in progress, and the object stores whose ETags are not
  // content digests.
  let cache: SourceCache | undefined;
  return ({ sessionsDir, hostReserveBytes }) => {
    if (sessionsDir === undefined) return undefined;
    const reserveBytes = Math.max(hostReserveBytes, diskReserveBytes);
    const folder = new SourceCacheFolder(stateDir ?? stateDirOf({ sessionsDir }));
    if (cache?.folder.path !== folder.path || cache.options.reserveBytes !== reserveBytes) {
      cache = new SourceCache(folder, { limitBytes, reserveBytes, log });
    }
    return cache;
  };
}

function taskDefinition<Own extends object>(
  definition: Pick<SessionExecutor<Own>, 'ops' | 'idempotentOps'>,
  services: Services & Own,
  attributes: JsonObject,
  log: Logger,
): TaskDefinition {
  return {
    attributes,
    sessions: 'host',
    idempotentOps: [...IDEMPOTENT_SESSION_OPS, ...(definition.idempotentOps ?? [])],
    handler: (args, context) =>
      logged(args, context, services, log, async () => {
        const warn = (msg: string, jobId = context.jobId): void => log.warn({ event: 'job.log', jobId, msg });
        return (await runSessionOp(definition.ops, args, context, services, warn)) as JsonObject;
      }),
  };
}

function localDefinition<Own extends object>(
  local: NonNullable<SessionExecutor<Own>['local']>,
  services: Services & Own,
  log: Logger,
): TaskDefinition {
  return {
    idempotent: true,
    handler: (_args, context) => {
      const { jobId, executionId, attempt, terms, signal, timeoutMs, units, cards, stepRules } = context;
      const progress = holdAware(context.progress.bind(context));
      const own = withStepRules(services, context);
      // The job's id selects its order, and another user can choose any id.
      if (context.isForeign) throw new TaskError('not_local', "only the host's owner can submit this task");
      const localContext = { jobId, executionId, attempt, terms, signal, timeoutMs, progress, units, cards, stepRules };
      return logged({}, context, services, log, () => local.run(localContext, own));
    },
  };
}

/**
 * Applies the CPU priority and the pause rule that a step inherits from its script. To ignore pauses, the step gets a
 * new `WorkHold`, which does not watch the host's pause state and so suspends nothing.
 */
function withStepRules<All extends Services>(services: All, { stepRules }: TaskContext): All {
  const { cpu_priority: priority = services.priority, ignore_pause: ignoresPause = false } = stepRules ?? {};
  if (priority === services.priority && !ignoresPause) return services;
  return { ...services, priority, hold: ignoresPause ? new WorkHold() : services.hold };
}

/** Runs a job's `work` and logs its outcome. Meanwhile the source cache evicts entries as free disk space falls. */
async function logged(
  order: JsonObject,
  context: TaskContext,
  services: Services,
  log: Logger,
  work: () => Promise<JsonObject>,
): Promise<JsonObject> {
  const startedAt = performance.now();
  const settled = (outcome: { result: JsonObject } | { error: unknown }): void => {
    const { level, fields } = settledLine(order, context, outcome);
    log[level]({ event: 'op.settled', ...fields, ms: Math.round(performance.now() - startedAt) });
  };
  try {
    const result = await (services.sourceCache?.(context.terms)?.evictDuring(work) ?? work());
    settled({ result });
    return result;
  } catch (error) {
    settled({ error });
    throw error;
  }
}
