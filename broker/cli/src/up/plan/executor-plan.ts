/**
 * Plans the processes of `[[executor]]` and `[[task]]`. Each gets a socket of its own, by which the broker recognises
 * it in any language and behind any wrapper. An executor may be a third-party program, so it inherits only a short list
 * of environment variables, and those that its configuration block names.
 */
import { dirname, join } from 'node:path';
import { COMMAND_TASKS, hasOrdersFolder } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run';
import { ONLY_LOCAL_VARIABLE } from '@reelhost/daemon/encodes/local-run-task';
import { BUS_ORDER } from '@reelhost/daemon/gpus/cuda-variables';
import { RETRY_FAULTS_VARIABLE } from '@reelhost/daemon/host/fault-retry';
import { socketBeside } from '@reelhost/daemon/host/login-socket';
import { placeholdersOf } from '@reelhost/daemon/tasks/command-task';
import { OfferKeys } from '@reelhost/daemon/tasks/offer-keys';
import { FLEET_FLAGS, type Offer } from '@reelhost/daemon/tasks/offers';
import { MAX_SOCKET_PATH_BYTES } from '@reelhost/protocol';
import { namesGpus, SAVE_MS, SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import { withheldOffersOf } from '../../client/health/withheld-offers.js';
import { COMMAND_FILE } from '../../command-file.js';
import { bencherExecutor } from '../../config/bencher-table.js';
import type { UpConfig } from '../../config/config.js';
import { digestOf } from '../../config/config-source.js';
import { LEAVE_FOLDER_VARIABLE } from '../../config/handover.js';
import { PARENT_PIPE_VARIABLE } from '../../config/parent-pipe.js';
import { COMMAND_PARTS, defined, flag, OFFER_PARTS, type PartPlan, withOwnNames } from '../../config/part.js';
import { Executor, type ExecutorConfig, type ProcessConfig, Task, type TaskConfig } from '../../config/work-tables.js';
import { MEASURED_VARIABLE } from '../os/executor-memory.js';
import { absoluteFlags, absoluteVariables } from './absolute-paths.js';
import { fleetTaskSettingsOf, MAX_CONCURRENCY, taskSettingsOf, valuesOf } from './task-settings.js';
import { watchEncoderOf } from './watch-encoder.js';

/**
 * A small young generation saves the ffmpeg executor about 10 MiB, and costs it no CPU time. V8's `--optimize-for-size`
 * and `--no-opt` would save more, but they slow large answers and small ops by far more than 5 %.
 */
const FFMPEG_NODE_FLAGS = ['--max-semi-space-size=1'];

/**
 * The time between the end of the grace period and the kill. An SDK needs up to 4 s to end its jobs and report them.
 */
const KILL_MARGIN_MS = 5_000;
const FFMPEG_TASKS = ['reelbolt.video.compile.v1', 'reelbolt.video.analyze.extract.v1', LOCAL_RUN_TASK];

/** The variables that every executor gets. */
const EXECUTOR_ENVIRONMENT = [
  'PATH',
  'HOME',
  'USER',
  'LANG',
  'TZ',
  'TMPDIR',
  'XDG_RUNTIME_DIR',
  'XDG_CACHE_HOME',
  // The shims of mise and asdf need these to find ffmpeg.
  'MISE_DATA_DIR',
  'MISE_CONFIG_DIR',
  'ASDF_DATA_DIR',
  'DOCKER_HOST',
  'HTTP_PROXY',
  'HTTPS_PROXY',
  'ALL_PROXY',
  'NO_PROXY',
  'http_proxy',
  'https_proxy',
  'all_proxy',
  'no_proxy',
  'NODE_EXTRA_CA_CERTS',
  'SSL_CERT_FILE',
  'SSL_CERT_DIR',
];

/** Whether every executor gets this variable. */
export function isForExecutors(name: string): boolean {
  return EXECUTOR_ENVIRONMENT.includes(name) || /^(?:REELHOST_|LC_)/.test(name);
}

interface Host {
  readonly config: UpConfig;
  readonly logLevel: string;
  readonly env: NodeJS.ProcessEnv;
}

/** Plans the executors, and then the tasks. */
export function planExecutors(config: UpConfig, logLevel: string, env: NodeJS.ProcessEnv): PartPlan[] {
  const host = { config, logLevel, env };
  return [
    ...processesOf(config).map(({ block, name }) => planExecutor(block, name, host)),
    ...config.task.map((block) =>
      block.gateway === undefined ? planTask(block, host) : planSentTask(block, block.gateway, host),
    ),
    // A host whose owner has never queued a command needs no tasks for that.
    ...(hasOrdersFolder(config.stateDir) ? planCommands(host) : []),
    ...planOffers(host),
  ];
}

function processesOf(config: UpConfig): { readonly block: ExecutorConfig; readonly name: string }[] {
  const processes = executorBlocks(config).flatMap((block) =>
    Array.from({ length: block.count }, (_, at) => ({
      block,
      name: at === 0 ? firstName(block, config) : `${block.name} ${at + 1}`,
    })),
  );
  return withOwnNames(processes);
}

/**
 * An executor's first process has a number only if there are others. But it keeps its name when a reload changes
 * `count`, because a new name would replace it.
 */
function firstName({ name, count }: ExecutorConfig, { formerParts = [] }: UpConfig): string {
  const [usual, other] = count === 1 ? [name, `${name} 1`] : [`${name} 1`, name];
  return formerParts.includes(`executor ${other}`) && !formerParts.includes(`executor ${usual}`) ? other : usual;
}

function brokerName(process: string): string {
  return process.replaceAll(' ', '.');
}

/** The tasks that the host's gateway may run. */
export function offersOf(config: UpConfig): Offer[] {
  const offer = (task: string, executors: string[], block: TaskConfig | ExecutorConfig): Offer => ({
    task,
    executors,
    ...valuesOf(OfferKeys, block),
    ...(block.offer === true && { isCommand: true }),
    ...(block.offer === true && placeholdersOf(block.command).includes('file') && { needsFile: true }),
    ...(block.sandbox && { sandbox: true }),
  });
  const namesOf = (wanted: ExecutorConfig): string[] =>
    processesOf(config).flatMap(({ block, name }) => (block === wanted ? brokerName(name) : []));
  const withheld = withheldOffersOf(config);
  const tasks = config.task.filter((block) => block.offer && !withheld.includes(block.name));
  return [
    ...tasks.map((block) => offer(block.name, [`task:${block.name}`], block)),
    ...config.executor.flatMap((block) => (block.offer ?? []).map((task) => offer(task, namesOf(block), block))),
  ];
}

/**
 * Plans the `offers` component, which serves the tasks offered to the gateway. The ffmpeg executor normally transfers a
 * session's files, so a host without its table gets a `transfers` component for that.
 */
function planOffers(host: Host): PartPlan[] {
  const { config } = host;
  const offers = offersOf(config);
  if (offers.length === 0 || config.bridge?.enabled !== true) return [];
  const defaults = Task.parse({ name: 'any', command: ['any'] });
  const plan = (name: keyof typeof OFFER_PARTS, flags: readonly string[]): PartPlan => ({
    ...planFleetProcess(defaults, OFFER_PARTS[name], [FLEET_FLAGS[name], ...flags], host),
    name,
    workingDir: '/',
  });
  const server = plan('offers', []);
  const rules = { ...server.rules, flushes_steps: true };
  return [
    { ...server, rules, settings: offers },
    ...(hasFfmpeg(config) ? [] : [plan('transfers', transferFlags(config))]),
  ];
}

/** Whether the built-in ffmpeg executor serves the host's gateway. */
export function hasFfmpeg({ executor }: UpConfig): boolean {
  return executor.some(({ name, command }) => name === 'ffmpeg' && command === undefined);
}

function planSentTask(block: TaskConfig, gateway: string, host: Host): PartPlan {
  const base = planFleetProcess(block, `task:${block.name}`, [FLEET_FLAGS.send], host);
  return {
    ...base,
    rules: { ...base.rules, ...(host.config.broker.enabled && { max_concurrency: block.concurrency ?? 1 }) },
    name: `task ${block.name}`,
    settings: fleetTaskSettingsOf(block, gateway, host.config),
    workingDir: folderOf(block, host),
  };
}

/** The folder of the file that defines a task. */
function folderOf({ definedIn }: TaskConfig, { config }: Host): string {
  return dirname(definedIn ?? (config.source ?? config).file);
}

function planFleetProcess(
  block: TaskConfig,
  executor: string,
  flags: readonly string[],
  host: Host,
): Omit<PartPlan, 'name' | 'workingDir'> {
  const base = planProcess(block, executor, host);
  const socket = base.rules?.socket ?? host.config.socket;
  return {
    ...base,
    file: process.execPath,
    args: [COMMAND_FILE, 'executor', 'command', ...flags, '--socket', socket, '--log-level', host.logLevel],
    env: absoluteVariables({ ...base.env, [PARENT_PIPE_VARIABLE]: '1' }, undefined),
    isOurs: true,
  };
}

/** Plans the two tasks that run queued commands. */
export function planCommands(host: Host): PartPlan[] {
  const { commands } = host.config;
  if (!commands.enabled) return [];
  const defaults = Task.parse({ name: 'any', command: ['any'], cpu_priority: commands.cpu_priority });
  return (['plain', 'withUses'] as const).map((kind) => {
    const concurrency = kind === 'plain' ? commands.concurrency : MAX_CONCURRENCY;
    const block = { ...defaults, name: COMMAND_TASKS[kind], command: [], concurrency };
    return { ...planTask(block, host), name: COMMAND_PARTS[kind], workingDir: '/' };
  });
}

/**
 * Returns the `[[executor]]` blocks, including those that a `[[watch]]` and `[bencher]` imply. If the owner has
 * configured the executor of `[bencher]` too, the arguments of both are combined.
 */
export function executorBlocks(config: UpConfig): readonly ExecutorConfig[] {
  const { bencher } = config;
  const executor = config.executor.concat(watchEncoderOf(config) ?? []);
  if (bencher?.enabled !== true) return executor;
  const { name, args } = bencherExecutor(bencher);
  const isIt = (block: ExecutorConfig): boolean => block.name === name && block.command === undefined;
  const blocks = executor.some(isIt) ? executor : [...executor, Executor.parse({ name })];
  return blocks.map((block) => (isIt(block) ? { ...block, args: [...args, ...block.args] } : block));
}

function planExecutor(block: ExecutorConfig, name: string, host: Host): PartPlan {
  const { config } = host;
  const { uses, exclusive, ignore_pause, max_silence_sec, command } = block;
  // Without this variable, Python buffers its output when that is not a terminal. A task does not get it, because an
  // unbuffered Python can lose output when a pause suspends it.
  const unbuffered = { PYTHONUNBUFFERED: '1' };
  // A resident executor gets its variables with its cards. Any other serves jobs on several, and gets only the order.
  const order =
    !block.resident &&
    config.gpus !== undefined &&
    namesGpus(uses) &&
    !block.pass_env.some((each) => each in BUS_ORDER) &&
    BUS_ORDER;
  const base = planProcess({ ...block, env: { ...unbuffered, ...order, ...block.env } }, brokerName(name), host);
  const rules = {
    ...base.rules,
    // `auto` makes the executor's socket private if the broker cannot look up who has connected. Only executors with a
    // `command` need that default, because built-in executors find the owner's socket themselves.
    private_socket: block.private_socket ?? (command === undefined ? undefined : ('auto' as const)),
    uses,
    exclusive,
    ignore_pause,
    cpu_priority: block.cpu_priority,
    max_silence_ms: max_silence_sec && max_silence_sec * 1_000,
    ...(block.turn_sec && { turn_ms: block.turn_sec * 1_000 }),
    ...(block.timeout_sec && { timeout_ms: block.timeout_sec * 1_000, stop_ms: block.stop_sec * 1_000 }),
  };
  const resident = Object.entries(uses).map(([resource, count]) => ({
    resource,
    count,
    among: config.resources[resource],
  }));
  const part = {
    ...base,
    name: `executor ${name}`,
    workingDir: block.working_dir,
    rules,
    ...(block.resident && { resident, chosenVariables: Object.keys(block.env) }),
    ...(block.max_memory_gib && {
      maxMemoryGib: block.max_memory_gib,
      env: { ...base.env, [MEASURED_VARIABLE]: digestOf(`${config.stateDir} ${name}`) },
    }),
  };
  if (command !== undefined) {
    const [file = '', ...args] = [...command, ...block.args];
    const loginSocket = config.loginSocket && rules.socket && socketBeside(config.loginSocket, rules.socket);
    const cpuPriority = block.cpu_priority ?? config.guest.priority;
    return { ...part, file, args, isOurs: false, cpuPriority, ...(loginSocket && { loginSocket }) };
  }
  const args = [
    ...builtIn(block.name, block, rules.socket, host),
    ...(block.name === 'benchmark' ? [] : transferFlags(config)),
    ...ownArgs(block, config),
  ];
  const isOnlyLocal = ONLY_LOCAL_VARIABLE in block.env;
  const env = {
    REELHOST_SANDBOX: needsSandbox(config) && !isOnlyLocal ? 'required' : 'auto',
    ...base.env,
    [PARENT_PIPE_VARIABLE]: '1',
    [RETRY_FAULTS_VARIABLE]: '1',
    ...(block.working_dir === undefined && { [LEAVE_FOLDER_VARIABLE]: '1' }),
  };
  const knownTasks = block.name === 'ffmpeg' && !isOnlyLocal ? FFMPEG_TASKS : undefined;
  return {
    ...part,
    file: process.execPath,
    args: [...(block.name === 'ffmpeg' ? FFMPEG_NODE_FLAGS : []), ...absoluteFlags(args, block.working_dir)],
    env: absoluteVariables(env, block.working_dir),
    isOurs: true,
    knownTasks,
    // The Remotion executor never goes on standby while the host works for a gateway, because it monitors the container
    // engine and the platform's runtime image, on which the host's offer depends.
    ...(block.name === 'remotion' && { staysReady: true }),
  };
}

/** The arguments of a built-in executor that `doctor` needs too. */
export function ownArgs(
  { name, args, gpu, concurrency }: UpConfig['executor'][number],
  { bridge }: UpConfig,
): string[] {
  return [
    ...flag('--gpu', gpu),
    ...flag('--concurrency', concurrency),
    ...(name === 'remotion' ? flag('--platform-url', bridge?.platform_url) : []),
    ...args,
  ];
}

function planTask(block: TaskConfig, host: Host): PartPlan {
  // The end of the grace period brings another SIGTERM, which must not interrupt the save that the first one has begun.
  const stopSec = block.stop_signal === 'SIGTERM' ? Math.max(block.stop_sec, SAVE_MS / 1_000) : block.stop_sec;
  const base = planProcess({ ...block, stop_sec: stopSec }, `task:${block.name}`, host);
  return {
    ...base,
    rules: {
      ...base.rules,
      cpu_priority: block.cpu_priority,
      ...(host.config.broker.enabled && { max_concurrency: slotsOf(block, host.config) }),
    },
    name: `task ${block.name}`,
    file: process.execPath,
    args: [],
    settings: taskSettingsOf(block, host.config, base.rules?.socket ?? host.config.socket, host.logLevel),
    env: { ...base.env, [PARENT_PIPE_VARIABLE]: '1' },
    workingDir: folderOf(block, host),
    isOurs: true,
    isShared: true,
    stopWithinMs: base.stopWithinMs + SCRIPT_SAVE_MS,
    cpuPriority: block.cpu_priority ?? host.config.guest.priority,
    ...(block.stop_signal && { stopSignal: block.stop_signal }),
  };
}

/** The found cards limit a task that uses them. Otherwise a host with four cards would run one of its jobs. */
function slotsOf({ concurrency, uses }: TaskConfig, { gpus, resources }: UpConfig): number {
  return concurrency ?? (gpus !== undefined && !namesGpus(resources) && namesGpus(uses) ? MAX_CONCURRENCY : 1);
}

function planProcess(
  block: ProcessConfig & Partial<Pick<TaskConfig, 'allow_env'>>,
  executor: string,
  { config, env }: Host,
): Pick<
  PartPlan,
  | 'kind'
  | 'env'
  | 'stopWithinMs'
  | 'stopSec'
  | 'vital'
  | 'executor'
  | 'rules'
  | 'variables'
  | 'definedIn'
  | 'hasOwnPath'
> {
  const socket = socketOf(executor, config);
  const keep = (name: string): boolean => isForExecutors(name) || block.pass_env.includes(name);
  const variables = [...new Set([...block.pass_env, ...(block.allow_env ?? [])])].map((name) => ({
    isPassed: block.pass_env.includes(name) && !Object.hasOwn(block.env, name),
    name,
  }));
  return {
    ...(variables.length > 0 && { variables }),
    ...(Object.hasOwn(block.env, 'PATH') && { hasOwnPath: true }),
    ...(block.definedIn !== undefined && { definedIn: block.definedIn }),
    kind: 'executor',
    executor,
    rules: { socket },
    env: {
      ...Object.fromEntries(Object.entries(defined(env)).filter(([name]) => keep(name))),
      REELHOST_LOG_FORMAT: 'json',
      REELHOST_STOP_GRACE_MS: String(block.stop_sec * 1_000),
      ...block.env,
      REELHOST_EXECUTOR_NAME: executor,
      TAY_SOCKET_PATH: socket ?? config.socket,
    },
    stopWithinMs: block.stop_sec * 1_000 + KILL_MARGIN_MS,
    stopSec: block.stop_sec,
    vital: false,
  };
}

/**
 * Returns the path of the executor's own socket, or undefined if the broker is external or the path is too long.
 * Without such a socket, the broker recognises the executor by the name that its SDK sends.
 */
function socketOf(executor: string, { socket, loginSocket, broker }: UpConfig): string | undefined {
  const own = join(dirname(socket), digestOf(`${loginSocket ?? socket} ${executor}`).slice(0, 8));
  return broker.enabled && Buffer.byteLength(own) <= MAX_SOCKET_PATH_BYTES ? own : undefined;
}

/**
 * Returns a built-in executor's common arguments. With `--priority` the executor lowers the CPU priority of its
 * programs, not its own. With `--state-dir` it suspends them when the owner's pause or a `[guest]` rule requires it.
 */
function builtIn(name: string, block: ProcessConfig, socket: string | undefined, { config, logLevel }: Host): string[] {
  const priority = block.cpu_priority ?? config.guest.priority;
  return [
    COMMAND_FILE,
    'executor',
    name,
    ...flag('--socket', socket ?? config.socket),
    ...flag('--log-level', logLevel),
    ...(block.ignore_pause ? [] : flag('--state-dir', config.stateDir)),
    ...(priority === 'normal' ? [] : flag('--priority', priority)),
  ];
}

function transferFlags(config: UpConfig): string[] {
  const cacheGib = config.cache?.max_gib ?? (config.bridge?.pool_credential_file === undefined ? undefined : 0);
  return [
    ...flag('--source-cache-bytes', cacheGib && Math.round(cacheGib * 1024 ** 3)),
    ...storesOf(config).flatMap((entry) => flag('--allow-store', entry)),
    ...flag('--ca-file', config.bridge?.ca_file),
  ];
}

/**
 * Lists the object stores that may have a private address or use plain http. With `insecure_dev` this includes
 * localhost, because a development gateway's store runs on this computer too.
 */
function storesOf({ allow_stores, bridge }: UpConfig): readonly string[] {
  const here = ['http://localhost:*', 'http://127.0.0.1:*', 'http://[::1]:*'];
  const { hostname, port } = new URL(bridge?.gateway ?? 'wss://none');
  return [
    ...allow_stores,
    ...(bridge?.insecure_dev === true ? here : []),
    ...(bridge?.serves_files === true ? [`${hostname}:${port || 443}`] : []),
  ];
}

/**
 * Whether built-in executors must use a sandbox. They must if the host works for a gateway, which sends other people's
 * media and arguments, unless that is a development gateway (`insecure_dev`).
 */
function needsSandbox({ bridge }: UpConfig): boolean {
  return bridge?.enabled === true && !bridge.insecure_dev;
}
