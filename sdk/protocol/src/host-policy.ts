/** Declares and validates the owner's rules for sharing a host: the broker's `--policy` file, and a job's `uses`. */
import { isBoundedText } from './envelope.js';
import { namesGpus, withoutGpus } from './gpu-resources.js';
import {
  MAX_KEY_BYTES,
  MAX_NAMED_UNITS,
  MAX_RESOURCE_COUNT,
  MAX_RETRIES,
  MAX_SILENCE_MS,
  MAX_SOCKET_PATH_BYTES,
  MAX_USED_RESOURCES,
} from './limits.js';

/** The shape of a resource name. */
export const RESOURCE_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

/** The number of units, by resource name. */
export type ResourceCounts = Readonly<Record<string, number>>;

/** Names of units by resource name. */
export type ResourceUnits = Readonly<Record<string, readonly string[]>>;

/** A resource's named units: a list that names a unit once for each of its shares, or the shares by unit. */
export type UnitShares = readonly string[] | Readonly<Record<string, number>>;

/**
 * A unit's name has no comma, because programs receive several units joined by commas. It has no leading dash, because
 * a program may receive it as an argument.
 */
const UNIT_NAME = /^(?![- ])[^,\p{Cc}\p{Cs}]{1,128}(?<! )$/u;

const CPU_PRIORITIES = ['normal', 'low', 'lowest'] as const;

/** Returns the value if it is a known CPU priority, and otherwise undefined. */
export function readCpuPriority(value: unknown): TaskPolicy['cpu_priority'] {
  return CPU_PRIORITIES.find((known) => known === value);
}

/** Rules for every job of a task. */
export interface TaskPolicy {
  /** The resources that each job holds. In the list form, each entry takes one unit. */
  readonly uses?: readonly string[] | ResourceCounts | undefined;
  /** Each job needs the whole host. */
  readonly exclusive?: boolean | undefined;
  /** Jobs start even while the host is paused or outside its hours. */
  readonly ignore_pause?: boolean | undefined;
  /** The CPU priority of the jobs. The broker does not apply it, and only passes it on to the steps of each job. */
  readonly cpu_priority?: 'normal' | 'low' | 'lowest' | undefined;
}

/** Rules for every job that an executor runs. */
export interface ExecutorPolicy extends TaskPolicy {
  /** The path of an additional broker socket. A peer that connects there counts as this executor. */
  readonly socket?: string | undefined;
  /**
   * Gives `socket` mode 0600, even if the main socket is shared. `auto` does so only if the broker cannot look up which
   * user has connected.
   */
  readonly private_socket?: boolean | 'auto' | undefined;
  /** Overrides `max_silence_ms` of the executor's `hello`. */
  readonly max_silence_ms?: number | undefined;
  /** Caps the timeout of each job. */
  readonly timeout_ms?: number | undefined;
  /** How long a job may still run after its timeout before it counts as overdue. It applies only with `timeout_ms`. */
  readonly stop_ms?: number | undefined;
  /** Lowers `max_concurrency` of the executor's `hello`. */
  readonly max_concurrency?: number | undefined;
  /**
   * The executor is being stopped, so interruptions of its jobs are not counted. It still receives the jobs of
   * sessions. Any other job reaches it only if a running job waits for that job.
   */
  readonly draining?: boolean | undefined;
  /** The idle time after which the executor goes on standby: the supervisor stops it until its next job. */
  readonly idle_stop_ms?: number | undefined;
  /** The executor is on standby from the broker's start, with these tasks. */
  readonly standby_tasks?: readonly string[] | undefined;
  /**
   * The executor goes on standby even while a client, such as a bridge, watches the registry. A new session of one of
   * its tasks starts it.
   */
  readonly standby_when_watched?: boolean | undefined;
  /**
   * The executor flushes to disk the files that the steps of its ops write into the session. The broker only passes
   * this fact on to those steps.
   */
  readonly flushes_steps?: boolean | undefined;
  /**
   * While the executor is disconnected, jobs for the ops that it last registered wait for it, unless another executor
   * lists the same op. Set it if a supervisor will restart the executor.
   */
  readonly keeps_ops?: boolean | undefined;
  /** Its supervisor replaces it if `stats` lists it in `spoiled` as `replacing`. The broker then gives it no new job. */
  readonly replaces_spoiled?: boolean | undefined;
  /**
   * Makes this a resident executor, whose process holds the resources in `uses` for its whole life. When the id
   * changes, the broker forgets the executor's tasks and has it started once, so that it registers them again.
   */
  readonly resident_id?: string | undefined;
  /** Identifies the current or next process of a resident executor. That process's hold ends when this id changes. */
  readonly start_id?: string | undefined;
  /**
   * For this long after a resident executor has loaded, its jobs overtake waiting work of equal priority, except
   * exclusive jobs.
   */
  readonly turn_ms?: number | undefined;
}

/** How long an executor may take from its start until it registers a task. It may have to load a model first. */
export const LOAD_WITHIN_MS = 300_000;

/**
 * The runtime id with which the supervisor watches the registry of executors. Any other client that watches the
 * registry keeps executors from going on standby, unless they have `standby_when_watched`.
 */
export const SUPERVISOR_RUNTIME_ID = 'reelhost-up';

/** The content of a policy file. */
export interface HostPolicy {
  readonly resources?: ResourceCounts | undefined;
  /** Further resources, whose units have names. */
  readonly units?: Readonly<Record<string, UnitShares>> | undefined;
  /**
   * Lets the broker ask the program `nvidia_smi` for the host's cards, of which it uses those in `visible_devices`.
   * They provide `gpu` and `gpu_gib`, unless the policy declares either.
   */
  readonly gpus?: { readonly nvidia_smi: string; readonly visible_devices?: string | undefined } | undefined;
  /** How many jobs of a queue may run at once, by its name. An entry overrides the broker's `--queue`. */
  readonly queues?: Readonly<Record<string, number>> | undefined;
  /** The rules by task key. `retries` is the default for jobs that specify none. */
  readonly tasks?: Readonly<Record<string, TaskPolicy & { readonly retries?: number | undefined }>> | undefined;
  readonly executors?: Readonly<Record<string, ExecutorPolicy>> | undefined;
  /** Drains all executors. */
  readonly draining?: boolean | undefined;
  /**
   * Lets a job that waits with `passive_wait` finish during a pause or a drain, by starting the awaited jobs that it
   * has submitted itself. Such a wait normally starts no new job then. `stop --drain` sets this.
   */
  readonly starts_own_jobs?: boolean | undefined;
}

function isTable(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Whether a value is a whole number in `1..max`. */
export function isCount(value: unknown, max: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= max;
}

function readCounts(entries: readonly (readonly [unknown, unknown])[]): ResourceCounts | string {
  const counts = new Map<string, number>();
  for (const [name, count] of entries) {
    if (typeof name !== 'string' || !RESOURCE_NAME.test(name)) {
      return 'a resource name has 1 to 64 letters, digits, dots, dashes or underscores, and begins with a letter or digit';
    }
    if (!isCount(count, MAX_RESOURCE_COUNT)) return `${name} must be a whole number in 1..${MAX_RESOURCE_COUNT}`;
    counts.set(name, (counts.get(name) ?? 0) + count);
  }
  return Object.fromEntries([...counts].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Normalises either form of `uses`, so that equal requests have equal JSON. Returns an error message if invalid. */
export function readUses(value: unknown): ResourceCounts | string {
  if (typeof value !== 'object' || value === null) return 'uses must be a list of resource names, or counts by name';
  const entries = Array.isArray(value) ? value.map((name) => [name, 1] as const) : Object.entries(value);
  return entries.length > MAX_USED_RESOURCES ? `uses has more than ${MAX_USED_RESOURCES} entries` : readCounts(entries);
}

/** Returns an error message if `uses` names a resource that the host lacks, or more units than the host has. */
export function usesFault(uses: ResourceCounts, resources: ResourceCounts): string | undefined {
  for (const [name, count] of Object.entries(uses)) {
    if (!Object.hasOwn(resources, name)) {
      return `there is no resource ${name}; this host has ${Object.keys(resources).join(', ') || 'none in the [resources] of its configuration'}`;
    }
    if (count > (resources[name] ?? 0)) return `it uses ${count} of ${name}, but this host has ${resources[name]}`;
  }
  return undefined;
}

/**
 * Returns why a value is not a valid list of unit names, or undefined. The caller puts the resource's name before the
 * message.
 */
export function unitsFault(units: unknown): string | undefined {
  if (!Array.isArray(units) || units.length === 0 || units.length > MAX_NAMED_UNITS)
    return `must list 1 to ${MAX_NAMED_UNITS} units, such as ["0", "1"]`;
  for (const unit of units) {
    if (typeof unit !== 'string') return 'must name its units with strings, such as ["0", "1"]';
    const shown = JSON.stringify(unit.slice(0, 64));
    if (unit.includes(',')) return `has a comma in ${shown}; give each unit an entry of its own, such as ["0", "1"]`;
    if (!UNIT_NAME.test(unit))
      return `has the unit ${shown}; a name has 1 to 128 printable characters, no "-" first and no space at either end`;
  }
  return undefined;
}

function unitSharesFault(units: unknown): string | undefined {
  if (!isTable(units)) return unitsFault(units);
  if (Object.values(units).every((count) => isCount(count, MAX_RESOURCE_COUNT))) return unitsFault(Object.keys(units));
  return `must give each unit 1 to ${MAX_RESOURCE_COUNT} shares, such as {"0": 24, "1": 80}`;
}

/** The number of shares by unit, in the order of the units. */
export function sharesByUnit(units: UnitShares): Map<string, number> {
  if (!Array.isArray(units)) return new Map(Object.entries(units));
  const shares = new Map<string, number>();
  for (const unit of units) shares.set(unit, (shares.get(unit) ?? 0) + 1);
  return shares;
}

/** How much of each resource a host has. Named units count by their shares. */
export function capacityOf({ resources = {}, units = {} }: Pick<HostPolicy, 'resources' | 'units'>): ResourceCounts {
  const totalOf = (each: UnitShares): number => [...sharesByUnit(each).values()].reduce((sum, count) => sum + count, 0);
  return { ...resources, ...Object.fromEntries(Object.entries(units).map(([name, each]) => [name, totalOf(each)])) };
}

function readCapacity(counted: unknown, units: unknown): ResourceCounts | string {
  if (!isTable(counted)) return 'resources must be an object';
  if (!isTable(units)) return 'units must be an object';
  for (const [name, list] of Object.entries(units)) {
    const fault = Object.hasOwn(counted, name) ? 'is in resources too' : unitSharesFault(list);
    if (fault !== undefined) return `units.${name} ${fault}`;
  }
  return readCounts(Object.entries(capacityOf({ resources: counted, units } as HostPolicy)));
}

const TASK_KEYS = ['uses', 'exclusive', 'ignore_pause', 'cpu_priority'];
const KEYS = {
  tasks: [...TASK_KEYS, 'retries'],
  executors: [
    ...TASK_KEYS,
    'socket',
    'private_socket',
    'max_silence_ms',
    'timeout_ms',
    'stop_ms',
    'max_concurrency',
    'draining',
    'idle_stop_ms',
    'standby_tasks',
    'standby_when_watched',
    'flushes_steps',
    'keeps_ops',
    'replaces_spoiled',
    'resident_id',
    'start_id',
    'turn_ms',
  ],
};

/** Checks a parsed policy file. Returns an error message if it is invalid. */
export function readPolicy(value: unknown): HostPolicy | string {
  if (!isTable(value)) return 'the policy must be an object';
  const { resources: given = {}, units = {}, queues = {}, tasks = {}, executors = {}, gpus, ...rest } = value;
  const resources = readCapacity(given, units);
  if (typeof resources === 'string') return resources;
  if (gpus !== undefined && !isGpuQuery(gpus))
    return 'gpus must have an absolute path as nvidia_smi, and may have a string as visible_devices';
  const findsCards = gpus !== undefined && !namesGpus(resources);
  const shortage = (uses: ResourceCounts): string | undefined =>
    usesFault(findsCards ? withoutGpus(uses) : uses, resources);
  if (!isTable(queues) || !Object.values(queues).every((limit) => isCount(limit, Number.MAX_SAFE_INTEGER)))
    return 'queues must be an object of whole numbers above 0';
  for (const [kind, table] of [
    ['tasks', tasks],
    ['executors', executors],
  ] as const) {
    if (!isTable(table)) return `${kind} must be an object`;
    for (const [name, rules] of Object.entries(table)) {
      const fault = rulesFault(rules, KEYS[kind], shortage);
      if (fault !== undefined) return `${kind}.${name}: ${fault}`;
    }
  }
  const policy = value as HostPolicy;
  const sockets = Object.values(policy.executors ?? {}).flatMap(({ socket }) => socket ?? []);
  if (new Set(sockets).size < sockets.length) return 'two executors have the same socket';
  return rulesFault(rest, ['draining', 'starts_own_jobs'], shortage) ?? policy;
}

function isGpuQuery(value: unknown): boolean {
  const { nvidia_smi: program, visible_devices: visible = '' } = isTable(value) ? value : {};
  return typeof program === 'string' && program.startsWith('/') && typeof visible === 'string';
}

function rulesFault(
  rules: unknown,
  keys: readonly string[],
  shortage: (uses: ResourceCounts) => string | undefined,
): string | undefined {
  if (!isTable(rules)) return 'it must be an object';
  const unknown = Object.keys(rules).find((key) => !keys.includes(key));
  if (unknown !== undefined) return `unknown key ${JSON.stringify(unknown)}`;
  const { uses = [], socket, max_silence_ms: silenceMs, max_concurrency: slots = 1, retries = 0, ...rest } = rules;
  const { idle_stop_ms: idleMs = 1, standby_tasks: tasks = [], private_socket: privacy = false, ...more } = rest;
  const { cpu_priority: priority = 'normal', resident_id: residentId, start_id: startId, ...others } = more;
  const { timeout_ms: timeoutMs = 1, stop_ms: stopMs = 1, turn_ms: turnMs = 1, ...flags } = others;
  if (!isCount(turnMs, Number.MAX_SAFE_INTEGER)) return 'turn_ms must be a whole number above 0';
  if (![timeoutMs, stopMs].every((ms) => isCount(ms, Number.MAX_SAFE_INTEGER)))
    return 'timeout_ms and stop_ms must be whole numbers above 0';
  if ([residentId, startId].some((id) => id !== undefined && !isBoundedText(id, MAX_KEY_BYTES)))
    return `resident_id and start_id must be strings of 1 to ${MAX_KEY_BYTES} bytes`;
  if (readCpuPriority(priority) === undefined) return 'cpu_priority must be "normal", "low" or "lowest"';
  if (typeof privacy !== 'boolean' && privacy !== 'auto') return 'private_socket must be true, false or "auto"';
  if (!isCount(idleMs, Number.MAX_SAFE_INTEGER)) return 'idle_stop_ms must be a whole number above 0';
  if (!Array.isArray(tasks) || !tasks.every((task) => isBoundedText(task, MAX_KEY_BYTES)))
    return 'standby_tasks must be a list of task keys';
  const wrong = Object.keys(flags).find((key) => typeof (flags[key] ?? false) !== 'boolean');
  if (wrong !== undefined) return `${wrong} must be true or false`;
  if (socket !== undefined && !(isBoundedText(socket, MAX_SOCKET_PATH_BYTES) && socket.startsWith('/'))) {
    return `socket must be an absolute path of at most ${MAX_SOCKET_PATH_BYTES} bytes`;
  }
  if (silenceMs !== undefined && !isCount(silenceMs, MAX_SILENCE_MS))
    return `max_silence_ms must be in 1..${MAX_SILENCE_MS}`;
  if (!isCount(slots, Number.MAX_SAFE_INTEGER)) return 'max_concurrency must be a whole number above 0';
  if (retries !== 0 && !isCount(retries, MAX_RETRIES)) return `retries must be a whole number in 0..${MAX_RETRIES}`;
  const counts = readUses(uses);
  return typeof counts === 'string' ? counts : shortage(counts);
}
