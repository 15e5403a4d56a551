/**
 * Turns a configuration into the processes that `up` keeps running: program, arguments, environment. Starts nothing.
 *
 * The daemons inherit the environment (proxies, certificates, locale). An executor may be a foreign program, so it gets
 * a short list of variables and those that its block names.
 */
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { COMMAND_FILE } from '../command-file.js';
import { PARENT_PIPE_VARIABLE } from '../host/parent-pipe.js';
import type { ExecutorConfig, UpConfig } from './config.js';

/** The kinds of parts. See STOP_ORDER in supervisor.ts. */
export type PartKind = 'broker' | 'executor' | 'bridge' | 'watch';

/** One process to keep running. */
export interface PartPlan {
  readonly name: string;
  readonly kind: PartKind;
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly workingDir: string | undefined;
  /** Longest orderly stop, in milliseconds. Then the part is killed. */
  readonly stopWithinMs: number;
  /** `up` ends when this part is given up. */
  readonly vital: boolean;
  /** One of our programs, which knows `--check`. */
  readonly isOurs: boolean;
}

const STOP_WITHIN_MS = 15_000;
/** Added to the bridge's drain limit, so that the bridge ends its drain itself. */
const DRAIN_MARGIN_MS = 10_000;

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

/** All parts, in the order in which they are started. */
export function planParts(config: UpConfig, logLevel: string, env: NodeJS.ProcessEnv): PartPlan[] {
  const places = ['--socket', config.socket];
  const common = ['--log-level', logLevel];
  const inherited = { ...defined(env), [PARENT_PIPE_VARIABLE]: '1' };
  const daemon = { file: process.execPath, env: inherited, workingDir: undefined, vital: true, isOurs: true };
  const parts: PartPlan[] = [];
  if (config.broker.enabled) {
    parts.push({
      ...daemon,
      name: 'broker',
      kind: 'broker',
      args: [COMMAND_FILE, 'broker', ...places, '--state-dir', config.stateDir, ...common, ...config.broker.args],
      stopWithinMs: STOP_WITHIN_MS,
    });
  }
  const stores = storesOf(config).flatMap((entry) => ['--allow-store', entry]);
  const authority = config.bridge?.ca_file === undefined ? [] : ['--ca-file', config.bridge.ca_file];
  const guest = ['--state-dir', config.stateDir, '--priority', config.guest.priority];
  for (const executor of config.executor)
    parts.push(...planExecutor(executor, [...places, ...common, ...stores, ...authority, ...guest], env, config));
  for (const watch of config.watch) {
    parts.push({
      ...daemon,
      name: `watch ${basename(watch.folder)}`,
      kind: 'watch',
      args: [COMMAND_FILE, 'watch', ...places, '--state-dir', config.stateDir, '--attached', ...watchWords(watch)],
      stopWithinMs: STOP_WITHIN_MS,
      vital: false,
      isOurs: false,
    });
  }
  if (config.bridge?.enabled === true) {
    parts.push({
      ...daemon,
      name: 'bridge',
      kind: 'bridge',
      args: [
        COMMAND_FILE,
        'bridge',
        ...places,
        '--state-dir',
        config.stateDir,
        ...common,
        ...bridgeFlags(config.bridge),
      ],
      stopWithinMs: config.bridge.drain_limit_sec * 1_000 + DRAIN_MARGIN_MS,
    });
  }
  return withOwnNames(parts);
}

/** Logs and states belong to a name. Two watches of folders of the same name need two. */
function withOwnNames(parts: readonly PartPlan[]): PartPlan[] {
  const taken = new Set<string>();
  return parts.map((part) => {
    let { name } = part;
    for (let at = 2; taken.has(name); at += 1) name = `${part.name} ${at}`;
    taken.add(name);
    return { ...part, name };
  });
}

function watchWords({ folder, out, preset, command, subfolders, at_once }: UpConfig['watch'][number]): string[] {
  const flags = ['--out', out, '--at-once', String(at_once), ...(subfolders ? ['--subfolders'] : [])];
  return [...flags, ...(preset === undefined ? [] : ['--preset', preset]), '--', folder, ...(command ?? [])];
}

/** A gateway on this computer, as developers run it, has its object store here as well. */
function storesOf({ allow_stores, bridge }: UpConfig): readonly string[] {
  const here = ['http://localhost:*', 'http://127.0.0.1:*', 'http://[::1]:*'];
  const { hostname, port } = new URL(bridge?.gateway ?? 'wss://none');
  return [
    ...allow_stores,
    ...(bridge?.insecure_dev === true ? here : []),
    ...(bridge?.serves_files === true ? [`${hostname}:${port || 443}`] : []),
  ];
}

/** A gateway sends media and arguments of strangers. One on this computer is a developer's own. */
function needsSandbox({ bridge }: UpConfig): boolean {
  return bridge?.enabled === true && !bridge.insecure_dev;
}

function bridgeFlags(bridge: NonNullable<UpConfig['bridge']>): string[] {
  const flag = (name: string, value: string | number | undefined): string[] =>
    value === undefined ? [] : [name, String(value)];
  return [
    ...flag('--gateway', bridge.gateway),
    ...(bridge.insecure_dev ? ['--insecure-dev'] : []),
    ...flag('--device-id', bridge.device_id),
    ...flag('--device-key', bridge.device_key),
    // Containers that are started from one file have names of their own.
    ...flag(
      '--worker-name',
      bridge.worker_name ?? (bridge.pool_credential_file === undefined ? undefined : hostname()),
    ),
    ...flag('--pool-credential-file', bridge.pool_credential_file),
    ...flag('--slots', bridge.slots),
    ...bridge.job_types.flatMap((jobType) => flag('--job-type', jobType)),
    ...flag('--ca-file', bridge.ca_file),
    ...flag('--drain-limit-sec', bridge.drain_limit_sec),
    ...bridge.args,
  ];
}

function planExecutor(
  executor: ExecutorConfig,
  flags: readonly string[],
  env: NodeJS.ProcessEnv,
  config: UpConfig,
): PartPlan[] {
  const gpu = executor.gpu === undefined ? [] : ['--gpu', executor.gpu];
  const ours = [process.execPath, COMMAND_FILE, 'executor', executor.name, ...flags, ...gpu];
  const [program, ...own] = executor.command ?? ours;
  const keep = (name: string): boolean => isForExecutors(name) || executor.pass_env.includes(name);
  const child = {
    kind: 'executor' as const,
    file: program ?? process.execPath,
    args: [...own, ...executor.args],
    env: {
      ...(executor.command === undefined && { REELHOST_SANDBOX: needsSandbox(config) ? 'required' : 'auto' }),
      ...Object.fromEntries(Object.entries(defined(env)).filter(([name]) => keep(name))),
      // Otherwise Python buffers its output when it is not a terminal.
      ...(executor.command !== undefined && { PYTHONUNBUFFERED: '1' }),
      ...executor.env,
      // The plain tay-client finds the socket here.
      TAY_SOCKET_PATH: config.socket,
      ...(executor.command === undefined && { [PARENT_PIPE_VARIABLE]: '1' }),
    },
    workingDir: executor.working_dir,
    stopWithinMs: executor.stop_sec * 1_000,
    vital: false,
    isOurs: executor.command === undefined,
  };
  const names = Array.from({ length: executor.count }, (_, at) =>
    executor.count === 1 ? `executor ${executor.name}` : `executor ${executor.name} ${at + 1}`,
  );
  return names.map((name) => ({ ...child, name }));
}

function defined(env: NodeJS.ProcessEnv): Record<string, string> {
  return Object.fromEntries(Object.entries(env).filter((entry): entry is [string, string] => entry[1] !== undefined));
}
