/**
 * Resolves the paths of the configuration file, the state directory and the socket, without creating anything. The
 * defaults are the XDG folders on Linux, ~/Library on macOS, and /etc and /var/lib for root. REELHOST_HOME replaces
 * only these defaults, so a path that an option or its own environment variable names still wins.
 */
import { existsSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, isAbsolute, join, resolve } from 'node:path';
import { isSocketBorrowed } from '@reelhost/daemon/fs/borrowed-socket';
import { type BrokerAddressFile, readHostFile } from '@reelhost/daemon/host/host-files';
import { processMark } from '@reelhost/daemon/platform/processes';
import { resolveSocketPath } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../exit-codes.js';
import { hasOnlyDropIns, isAbsent } from './drop-in-files.js';
import { stateDirKey } from './state-dir-key.js';
import { currentFolder, requireUtf8Arguments } from './utf8-names.js';

/** The absolute paths of one installation. */
export interface HostPaths {
  /** Whether these are the paths of one user or of a system-wide host. */
  readonly mode: 'system' | 'user';
  readonly config: string;
  readonly stateDir: string;
  readonly socket: string;
}

/** What a command line may override. */
export interface PathOptions {
  readonly socket?: string | undefined;
  readonly stateDir?: string | undefined;
  readonly config?: string | undefined;
}

/**
 * Finds all paths. Precedence: option, `state_dir`, REELHOST_STATE_DIR and TAY_SOCKET_PATH, REELHOST_HOME, default.
 * @throws CommandError for an impossible socket path: usage when it was an option, else badConfig
 */
export function hostPaths(options: PathOptions = {}, env: NodeJS.ProcessEnv = process.env): HostPaths {
  return {
    mode: isSystem() ? 'system' : 'user',
    config: configPath(options.config, env),
    stateDir: stateDirPath(options, env),
    socket: socketPath(options.socket, env),
  };
}

/** The path of the configuration; absolute. */
export function configPath(option?: string, env: NodeJS.ProcessEnv = process.env): string {
  const configDir = baseFolder(env, 'config', env['XDG_CONFIG_HOME'], '.config', '/etc/reelhost');
  return expandHome(option ?? env['REELHOST_CONFIG'] ?? join(configDir, 'config.toml'));
}

/**
 * Returns the default socket below REELHOST_HOME, or undefined if that is unset or TAY_SOCKET_PATH is set. Daemons
 * receive this path in TAY_SOCKET_PATH.
 */
export function socketInHome(env: NodeJS.ProcessEnv = process.env): string | undefined {
  const home = env['REELHOST_HOME'] ?? '';
  return home === '' || (env['TAY_SOCKET_PATH'] ?? '') !== '' ? undefined : join(absolute(home), 'run', 'tay.sock');
}

/** The paths of a host that may be running. */
export interface RunningHost extends HostPaths {
  /**
   * The socket path that users and other programs know. If a logout would remove this path, `socket` holds a second
   * path that survives the logout.
   */
  readonly publicSocket: string;
  /** A hint about a likely mistake, to show if no host runs at these paths. */
  readonly hint: string | null;
}

/**
 * Finds the paths of a host that may be running. Unless the socket is named explicitly, its path is read from the state
 * directory, where the broker records it, because XDG_RUNTIME_DIR and TMPDIR differ between a shell, cron and su.
 */
export function runningHost(options: PathOptions, env: NodeJS.ProcessEnv = process.env): RunningHost {
  const isNamed = options.socket !== undefined || (env['TAY_SOCKET_PATH'] ?? '') !== '';
  const noted = notedAddress(stateDirPath(options, env));
  const paths = hostPaths(isNamed ? options : { ...options, socket: noted?.socket }, env);
  const wanted = paths.socket;
  const socket = wanted === noted?.socket ? bestSocket(noted) : visibleSocket(wanted, noted);
  const publicSocket = wanted === noted?.lasting?.socket ? noted.socket : wanted;
  const user = env['SUDO_USER'];
  const isElsewhere = user !== undefined && isSystem() && !existsSync(paths.stateDir);
  const hint = isElsewhere ? `root has no host; to reach that of ${user}, run this without sudo` : null;
  // After a logout, another host may be listening on this host's default socket path. Return an unused path then, so
  // that the command does not reach the wrong host.
  const isLent = !isNamed && isSocketBorrowed(socket) && (noted !== null || paths.stateDir !== defaultStateDir({}));
  return { ...paths, socket: isLent ? `${socket}.none` : socket, publicSocket, hint };
}

/**
 * Returns the broker's persistent socket, which survives a logout, if the broker that recorded it is still alive.
 * Otherwise it returns the usual socket, because another broker may now be listening on the persistent path.
 */
function bestSocket({ socket, lasting }: BrokerAddressFile): string {
  if (!lasting || !existsSync(lasting.socket) || processMark(lasting.pid) !== lasting.mark) return socket;
  try {
    // Check that this process and the broker see the same file. If the broker has a private `/tmp`, the path may lead
    // this process to the dead socket of an earlier host.
    const [ours, its] = [statSync(lasting.socket), statSync(`/proc/${lasting.pid}/root${lasting.socket}`)];
    return ours.dev === its.dev && ours.ino === its.ino ? lasting.socket : socket;
  } catch {
    return existsSync(socket) ? socket : lasting.socket;
  }
}

/**
 * Returns `socket`, or its other path if `socket` is an executor's socket and only the other path exists. Such a socket
 * can have two paths: beside the broker's usual socket, and beside the broker's persistent socket. A job inherits one
 * of them, but after a logout, or with its own `/tmp`, it may see only the other.
 */
function visibleSocket(socket: string, noted: BrokerAddressFile | null): string {
  const folders = noted?.lasting ? [dirname(noted.socket), dirname(noted.lasting.socket)] : [];
  if (!folders.includes(dirname(socket)) || socket.endsWith('.sock') || existsSync(socket)) return socket;
  return folders.map((folder) => join(folder, basename(socket))).find((path) => existsSync(path)) ?? socket;
}

/** Whether a broker has ever run on this state directory. */
export function hasJournal(stateDir: string): boolean {
  return existsSync(join(stateDir, 'broker.sqlite'));
}

/**
 * Whether `up` can start without a configuration file. It can if an earlier host has left a journal, the default file
 * does not exist, and neither `--config` nor REELHOST_CONFIG is given.
 */
export function resumesWithoutConfig(options: PathOptions): boolean {
  const { config, stateDir } = hostPaths(options);
  return (options.config ?? process.env['REELHOST_CONFIG']) === undefined && hasJournal(stateDir) && isAbsent(config);
}

/**
 * Returns the command line that the user should run to start a host. It begins with `setup` if `up` needs a
 * configuration file and there is none.
 */
export function startCommand(options: PathOptions): string {
  const { config } = hostPaths(options);
  const isReady = existsSync(config) || hasOnlyDropIns(config) || resumesWithoutConfig(options);
  return isReady ? 'reelhost up' : 'reelhost setup && reelhost up';
}

/** Where the broker of a state directory listens, or listened last. */
export function notedSocket(stateDir: string): string | null {
  return notedAddress(stateDir)?.socket ?? null;
}

/** Reads the address file that the broker of a state directory has written. Null if it is missing or invalid. */
export function notedAddress(stateDir: string): BrokerAddressFile | null {
  try {
    const address = JSON.parse(readHostFile(stateDir, 'brokerAddress')) as BrokerAddressFile;
    return typeof address.socket === 'string' ? address : null;
  } catch {
    return null;
  }
}

/** The state directory of a host without `state_dir`; absolute. A gateway's folder is always in this one. */
export function defaultStateDir(env: NodeJS.ProcessEnv = process.env): string {
  return expandHome(
    env['REELHOST_STATE_DIR'] ?? baseFolder(env, 'state', env['XDG_STATE_HOME'], '.local/state', '/var/lib/reelhost'),
  );
}

/** The directory that a configuration's `state_dir` names; absolute. Undefined without a usable key. */
export function configuredStateDir(config: string): string | undefined {
  const { value } = stateDirKey(config);
  return value === undefined ? undefined : expandHome(value, dirname(config));
}

/** The host's state directory; absolute. See {@link hostPaths}. */
export function stateDirPath(options: PathOptions, env: NodeJS.ProcessEnv = process.env): string {
  if (options.stateDir !== undefined) return expandHome(options.stateDir);
  const usual = defaultStateDir(env);
  const named = configuredStateDir(configPath(options.config, env)) ?? usual;
  const ofJob = env['REELHOST_JOB_STATE_DIR'];
  if (!ofJob || ofJob === named || options.config !== undefined) return named;
  // This command runs in a job whose host has started with `--config` or `--state-dir`, or before the key was set. It
  // stays with that host, unless the job has chosen another directory or socket.
  if (ofJob === usual) return usual;
  if (env['REELHOST_STATE_DIR'] || options.socket !== undefined) return named;
  const socket = env['TAY_SOCKET_PATH'] || (notedSocket(named) ?? socketPath(undefined, env));
  return socket === notedSocket(ofJob) ? ofJob : named;
}

/** Whether the host's state directory is unknown, because the configuration's `state_dir` cannot be used. */
export function hasUnusableKey({ stateDir, config }: PathOptions): boolean {
  return stateDir === undefined && stateDirKey(configPath(config)).isUnusable === true;
}

function isSystem(): boolean {
  return process.getuid?.() === 0;
}

function baseFolder(
  env: NodeJS.ProcessEnv,
  name: string,
  xdg: string | undefined,
  fallback: string,
  ofSystem: string,
): string {
  const home = env['REELHOST_HOME'];
  if (home !== undefined && home !== '') return join(absolute(home), name);
  if (xdg !== undefined && xdg !== '') return join(xdg, 'reelhost');
  if (isSystem()) return ofSystem;
  if (process.platform === 'darwin') return join(homedir(), 'Library', 'Application Support', 'reelhost');
  return join(homedir(), fallback, 'reelhost');
}

function socketPath(option: string | undefined, env: NodeJS.ProcessEnv): string {
  try {
    return resolveSocketPath(option === undefined ? socketInHome(env) : expandHome(option), env);
  } catch (error) {
    const code = option === undefined ? ExitCode.badConfig : ExitCode.usage;
    throw new CommandError(code, `${(error as Error).message}; choose a shorter, absolute one`, { cause: error });
  }
}

/**
 * Expands `~/x` like a shell. Other relative paths are resolved against `from`, by default the working directory.
 * @throws CommandError usage if the path is not UTF-8
 */
export function expandHome(path: string, from?: string): string {
  if (path.includes('\ufffd')) requireUtf8Arguments();
  if (path === '~') return homedir();
  if (path.startsWith('~/')) return join(homedir(), path.slice(2));
  return absolute(path, from);
}

function absolute(path: string, from?: string): string {
  return isAbsolute(path) ? resolve(path) : resolve(from ?? currentFolder(), path);
}

export function isFolder(path: string): boolean {
  return existsSync(path) && statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}
