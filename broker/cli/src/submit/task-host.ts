/** Connects to a host for jobs of any task, and finds out whether it serves a task. */
import { existsSync, realpathSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { nearest } from '@reelhost/daemon/nearest';
import type { JobDemands } from '@reelhost/daemon/tasks/job-placeholders';
import type { BrokerClient, RawJson } from '@reelhost/sdk';
import { asCommandError } from '../client/connect/broker-access.js';
import { inspect, requireStateDir } from '../client/connect/connection.js';
import { INTERNAL, mayServe } from '../client/health/part-tasks.js';
import { type HostChoice, keepHost, openHost } from '../client/host/local-host.js';
import {
  isUpAlive,
  nextAttributes,
  readUpStatus,
  type UpPartStatus,
  type UpStatus,
} from '../client/state-dir/status-file.js';
import { openJobHost, reportIfUnstored, stepOf } from '../client/steps/step-request.js';
import { changedFile } from '../config/config-source.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { configPath, hostPaths } from '../config/paths.js';
import { fieldsOf, listOf } from '../core/json-fields.js';
import { taskKeysOf } from '../core/misspelt-keys.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { readDemands } from './job-demands.js';

/** How long a new executor may take to register before its task is reported as unserved. */
const REGISTER_WITHIN_MS = 10_000;
/** The maximum time that slow replies of the broker add to `REGISTER_WITHIN_MS`. */
const MAX_LATE_REPLIES_MS = 30_000;
const POLL_MS = 100;
const MAX_NAMES_SHOWN = 10;
const READS_ORDERS = /^reelhost-executor-command\//;

/** What the host knows of a task. */
export interface TaskFacts {
  /** The warning to print if no executor serves the task now. */
  readonly warning?: string;
  /** Whether no executor serves the task, and every executor that might serve it has already connected. */
  readonly isUnknown: boolean;
  /** The placeholders of a command task that have no default. */
  readonly required: readonly string[];
  /** What a job needs in order to fill the task's `{uses.…}` and `{after.…}`. */
  readonly demands?: JobDemands | undefined;
  /**
   * Whether the `[[task]]` sets `stdin`. Its jobs then read the results of their dependencies on standard input, so
   * `submit` refuses `--stdin`.
   */
  readonly hasStdin?: boolean;
  /** The names of the task's placeholders and inputs. Undefined unless it is a command task that is served now. */
  readonly placeholders?: readonly string[];
  /** The placeholders that have a default. */
  readonly defaulted?: readonly string[];
  /** Whether the task is served, or declared in the configuration in force. */
  readonly isNamed: boolean;
  /** Whether another user's executor on a shared socket serves the task. */
  readonly isForeign?: boolean;
  /** Whether the task is a `[[task]]` with `gateway`, whose jobs are sent to a fleet. */
  readonly isSent?: boolean;
  /** If `isSent`, the arguments that name inputs, each with its default or null. */
  readonly sentPaths?: Readonly<Record<string, unknown>>;
  /** Whether the task's jobs can carry variables and standard input. */
  readonly takesOrders: boolean;
  /** The supervisor's status. Null if this user cannot read the host's state. */
  readonly up: UpStatus | null;
  /** The components that serve the task, or may do so once they have connected. */
  readonly parts: readonly UpPartStatus[];
}

/** Connects to the host that runs, or starts one. @throws CommandError */
export async function openTaskHost(options: HostChoice): Promise<BrokerClient> {
  const client = await openHost({ ...options, needsFfmpeg: false }, printNotice);
  if (options.attached !== true) warnOfOtherConfig(requireStateDir(client), options.config);
  return client;
}

/** Warns if the running host uses another configuration file, in which the task may be missing or different. */
function warnOfOtherConfig(stateDir: string, named: string | undefined): void {
  const wanted = configPath(named);
  const up = readUpStatus(stateDir);
  if (up?.source === undefined || !isUpAlive(up)) return;
  // Do not warn about the default file if the user started the host, because `up --config FILE` is a deliberate choice.
  const isExpected =
    Boolean(named ?? process.env['REELHOST_CONFIG']) || (up.config === LOCAL_HOST && existsSync(wanted));
  const real = (file: string): string => (existsSync(file) ? realpathSync(file) : file);
  if (!isExpected || real(up.source.file) === real(wanted)) return;
  const used = up.source.digest === null ? 'no configuration' : up.source.file;
  printNotice(`warning: the running host uses ${used}, not ${wanted}; to switch, stop it first: reelhost stop --wait`);
}

/** Calls `use` with a connection to the host, and closes it afterwards. See {@link withTaskHostOnDemand}. */
export function withTaskHost<T>(
  options: HostChoice,
  use: (client: BrokerClient, releaseHost: () => void) => Promise<T>,
): Promise<T> {
  return withTaskHostOnDemand(options, async (open, releaseHost) => use(await open(), releaseHost));
}

/**
 * Calls `use` with `open`, which connects to the host at its first call, so that a usage error found earlier starts no
 * host. If the host ends, it is started again, until `use` calls `releaseHost`. Call that before waiting for jobs, or
 * the wait would restart a host that `reelhost stop` has stopped.
 */
export async function withTaskHostOnDemand<T>(
  options: HostChoice & { readonly step?: string },
  use: (open: () => Promise<BrokerClient>, releaseHost: () => void) => Promise<T>,
): Promise<T> {
  let client: BrokerClient | undefined;
  let release: (() => void) | undefined;
  const open = async (): Promise<BrokerClient> => {
    if (stepOf(options)?.parent !== undefined) {
      client ??= await openJobHost(options);
      return client;
    }
    client ??= await openTaskHost(options);
    release ??= keepHost(client, { ...options, needsFfmpeg: false }, printNotice);
    return client;
  };
  try {
    return await use(open, () => release?.());
  } catch (error) {
    if (client !== undefined) await reportIfUnstored(client, stepOf(options), error);
    throw asCommandError(error);
  } finally {
    release?.();
    await client?.close();
  }
}

/**
 * Looks up a task, and waits briefly for executors that have just started. If `awaitsAny` is false, it waits only if
 * the task is a `[[task]]`.
 */
export async function lookUpTask(client: BrokerClient, task: string, awaitsAny = true): Promise<TaskFacts> {
  // Track when the broker began to listen and how long its replies take. Both extend the wait, because on a slow disk
  // they delay the executors' registration.
  let listensSince: number | undefined;
  let repliesMs = 0;
  for (const askedAt = Date.now(); ; await wait(POLL_MS)) {
    const sentAt = Date.now();
    const { data: runtimes } = await inspect(client, 'runtimes');
    const up = readUpStatus(requireStateDir(client));
    const all = up?.parts ?? [];
    const own = all.filter(({ name }) => name === `task ${task}`);
    const servers = runtimes.filter(({ tasks }) => Object.hasOwn(tasks, task));
    if (servers.length > 0) {
      // A task that is about to restart takes no new job, so what it has registered does not apply to one.
      const attributes = nextAttributes(task, up) ?? servers.at(-1)?.tasks[task]?.attributes;
      const { required, placeholders, inputs, demands, hasStdin, sentTo, sentPaths } = attributes ?? {};
      const facts = {
        ...{ up, isUnknown: false, isNamed: true, isForeign: servers.some(({ foreign }) => foreign) },
        parts: all.filter(({ executor }) => executor !== undefined && servers.some(({ name }) => name === executor)),
        takesOrders: servers.every(({ software }) => READS_ORDERS.test(software ?? '')),
      };
      if (sentTo !== undefined)
        return { ...facts, isSent: true, sentPaths: fieldsOf(sentPaths), required: listOf(required).map(String) };
      if (placeholders === undefined) return { ...facts, required: [] };
      return {
        ...facts,
        demands: readDemands(demands),
        hasStdin: hasStdin === true,
        required: listOf(required).map(String),
        ...taskKeysOf({ placeholders, inputs, required }),
      };
    }
    const ready = runtimes.filter(({ tasks }) => Object.keys(tasks).length > 0).map(({ name }) => name);
    const absent = all.filter((part) => part.executor && !ready.includes(part.executor) && mayServe(part, task));
    const isLoading = absent.length > 0;
    if (isLoading) listensSince ??= await inspect(client, 'stats').then(({ data }) => Date.now() - data.uptime_ms);
    repliesMs = Math.min(repliesMs + Date.now() - sentAt, MAX_LATE_REPLIES_MS);
    const isNew = ({ since, restarts, phase }: UpPartStatus): boolean =>
      restarts === 0 &&
      phase !== 'failed' &&
      Date.now() - repliesMs < Math.min(Math.max(since, listensSince ?? 0), askedAt) + REGISTER_WITHIN_MS;
    if (absent.some(isNew) && (awaitsAny || own.length > 0)) continue;
    const declared = all.flatMap(({ name }) => /^task (.+)/.exec(name)?.[1] ?? []);
    const served = runtimes.flatMap(({ tasks }) => Object.keys(tasks));
    const names = [...new Set([...served, ...declared])].filter((name) => !INTERNAL.test(name)).sort();
    const isNamed = own.length > 0;
    const guess = isLoading && (isNamed || names.length === 0) ? [] : [adviceFor(task, names)];
    const unloaded = isNamed ? undefined : await adviceToReload(task, up);
    const faulty = (isNamed ? [] : (up?.faultyFiles ?? [])).map(
      ({ file }) => `${file} is faulty (see: reelhost status)`,
    );
    const advice = unloaded ?? [...(isLoading ? [describeAbsent(absent)] : []), ...faulty, ...guess].join('; ');
    return {
      ...{ up, isNamed, isUnknown: !isLoading, required: [] },
      warning: `no executor serves the task "${task}"${isLoading ? ' yet' : ''}; ${advice}`,
      parts: isNamed ? own : absent.filter(({ name }) => name.startsWith('executor ')),
      takesOrders: isNamed,
    };
  }
}

/**
 * Names the components that have not connected. If one has exited, the text suggests `reelhost logs`, which shows its
 * last output.
 */
function describeAbsent(parts: readonly UpPartStatus[]): string {
  const names = parts.map(({ name, lastExit }) =>
    lastExit ? `${name}, which last ended with ${lastExit.signal ?? `exit code ${lastExit.code}`}` : name,
  );
  const command = parts.some(({ lastExit }) => lastExit) ? 'logs' : 'status';
  return `not connected: ${names.join(', ')} (see: reelhost ${command})`;
}

/** Advises a reload if the host's configuration file has an unapplied edit that may add the task. */
async function adviceToReload(task: string, up: UpStatus | null): Promise<string | undefined> {
  const file = up?.source && changedFile(up.source);
  if (up?.source === undefined || file === undefined) return undefined;
  const { readConfigOrDropIns } = await import('../config/local-config.js');
  const config = await readConfigOrDropIns(hostPaths({ config: up.source.file })).catch(() => undefined);
  const table = config?.task.find(({ name }) => name === task);
  if (table) return `it is in ${table.definedIn ?? up.source.file}, but not applied yet: reelhost reload`;
  const mayBringIt = config === undefined || config.executor.some(({ command }) => command !== undefined);
  return mayBringIt ? `${file} has changed since the host read it; to apply it: reelhost reload` : undefined;
}

/** Suggests the nearest task name, such as `acme.stt.v1` for `stt`, or else lists the host's tasks. */
export function adviceFor(task: string, names: readonly string[]): string {
  const typed = task.toLowerCase();
  const meant = nearest(typed, names) ?? names.find((name) => typed.length > 2 && name.toLowerCase().includes(typed));
  if (meant !== undefined) return `did you mean ${meant}?`;
  if (names.length === 0) return 'add a [[task]] or an [[executor]] to the configuration, then: reelhost reload';
  return `this host has: ${names.slice(0, MAX_NAMES_SHOWN).join(', ')}${names.length > MAX_NAMES_SHOWN ? ', …' : ''}`;
}

/**
 * Checks that `args` has all the arguments that the task requires.
 * @param where a prefix for the error message, such as "line 3: "
 * @throws CommandError usage if one is missing
 */
export function requireArguments(task: string, { required, isSent }: TaskFacts, args: RawJson, where = ''): void {
  const given = required.length === 0 ? [] : Object.keys(fieldsOf(args.value()));
  const missing = required.filter((name) => !given.includes(name)).map((name) => `"${name}"`);
  if (missing.length === 0) return;
  const advice = isSent === true ? '; for jobs without a file, add inputs = [] to its [[task]]' : '';
  throw new CommandError(ExitCode.usage, `${where}${task} needs ${missing.join(', ')} in its arguments${advice}`);
}
