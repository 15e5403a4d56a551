/**
 * Decides where configuration, state and socket are by default: XDG on Linux, Library on macOS, /etc and /var/lib for
 * root. REELHOST_HOME overrides all of them. Creates nothing.
 */
import { existsSync, lstatSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { type BrokerAddressFile, readHostFile } from '@reelhost/daemon/host-files';
import { isSocketBorrowed } from '@reelhost/daemon/internal';
import { processMark } from '@reelhost/daemon/processes';
import { resolveSocketPath } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../exit-codes.js';

/** The places of one installation; all absolute. */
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
 * Finds all places. Precedence: option, REELHOST_STATE_DIR and TAY_SOCKET_PATH, REELHOST_HOME, default.
 * @throws CommandError for an impossible socket path: usage when it was an option, else badConfig
 */
export function hostPaths(options: PathOptions = {}, env: NodeJS.ProcessEnv = process.env): HostPaths {
  return {
    mode: isSystem() ? 'system' : 'user',
    config: configPath(options.config, env),
    stateDir: stateDirPath(options.stateDir, env),
    socket: socketPath(options.socket, env),
  };
}

/** The path of the configuration; absolute. */
export function configPath(option?: string, env: NodeJS.ProcessEnv = process.env): string {
  const configDir = baseFolder(env, 'config', env['XDG_CONFIG_HOME'], '.config', '/etc/reelhost');
  return expandHome(option ?? env['REELHOST_CONFIG'] ?? join(configDir, 'config.toml'));
}

/**
 * The default socket below REELHOST_HOME; undefined when something else decides. Daemons find it in TAY_SOCKET_PATH.
 */
export function socketInHome(env: NodeJS.ProcessEnv = process.env): string | undefined {
  const home = env['REELHOST_HOME'] ?? '';
  return home === '' || (env['TAY_SOCKET_PATH'] ?? '') !== '' ? undefined : join(resolve(home), 'run', 'tay.sock');
}

/** The places of a host that may be running. */
export interface RunningHost extends HostPaths {
  /** The path that users and other programs know. `socket` is another one if a logout would remove this one. */
  readonly publicSocket: string;
  /** A likely mistake, for the case that nothing runs there. */
  readonly hint: string | null;
}

/**
 * Finds the places of a host that may be running. XDG_RUNTIME_DIR and TMPDIR differ between a shell, cron and su. So
 * the socket is read from the state directory, where the broker notes it, unless it is named explicitly.
 */
export function runningHost(options: PathOptions, env: NodeJS.ProcessEnv = process.env): RunningHost {
  const isNamed = options.socket !== undefined || (env['TAY_SOCKET_PATH'] ?? '') !== '';
  const noted = notedAddress(stateDirPath(options.stateDir, env));
  const places = hostPaths(isNamed ? options : { ...options, socket: noted?.socket }, env);
  const wanted = places.socket;
  const socket = wanted === noted?.socket ? bestSocket(noted) : visibleSocket(wanted, noted);
  const publicSocket = wanted === noted?.lasting?.socket ? noted.socket : wanted;
  const user = env['SUDO_USER'];
  const isElsewhere = user !== undefined && isSystem() && !existsSync(places.stateDir);
  const hint = isElsewhere ? `root has no host; to reach that of ${user}, run this without sudo` : null;
  // A second host has no socket yet while a logout has lent its path to the first, which must not answer for it.
  const isLent = !isNamed && isSocketBorrowed(socket) && (noted !== null || places.stateDir !== defaultStateDir({}));
  return { ...places, socket: isLent ? `${socket}.none` : socket, publicSocket, hint };
}

/** Another broker may have followed the one that wrote the note. */
function bestSocket({ socket, lasting }: BrokerAddressFile): string {
  if (!lasting || !existsSync(lasting.socket) || processMark(lasting.pid) !== lasting.mark) return socket;
  try {
    // If the broker has a `/tmp` of its own, ours may hold the dead socket of an earlier host.
    const [ours, its] = [statSync(lasting.socket), statSync(`/proc/${lasting.pid}/root${lasting.socket}`)];
    return ours.dev === its.dev && ours.ino === its.ino ? lasting.socket : socket;
  } catch {
    return existsSync(socket) ? socket : lasting.socket;
  }
}

/** A job inherits one path of its executor's socket. After a logout, or with its own `/tmp`, only the other one is there. */
function visibleSocket(socket: string, noted: BrokerAddressFile | null): string {
  const folders = noted?.lasting ? [dirname(noted.socket), dirname(noted.lasting.socket)] : [];
  if (!folders.includes(dirname(socket)) || socket.endsWith('.sock') || existsSync(socket)) return socket;
  return folders.map((folder) => join(folder, basename(socket))).find((path) => existsSync(path)) ?? socket;
}

/** Whether a broker has ever run on this state directory. */
export function hasJournal(stateDir: string): boolean {
  return existsSync(join(stateDir, 'broker.sqlite'));
}

/** Whether `up` does without a configuration: none exists or is named, and an earlier host has left a queue. */
export function resumesWithoutConfig(options: PathOptions): boolean {
  const { config, stateDir } = hostPaths(options);
  if ((options.config ?? process.env['REELHOST_CONFIG']) !== undefined || !hasJournal(stateDir)) return false;
  try {
    // A broken link, or a folder that may not be read, hides a configuration.
    return lstatSync(config, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}

/** The command line that starts a host. `setup` writes a configuration if `up` needs one. */
export function startCommand(options: PathOptions): string {
  const isReady = existsSync(hostPaths(options).config) || resumesWithoutConfig(options);
  return isReady ? 'reelhost up' : 'reelhost setup && reelhost up';
}

/** Where the broker of a state directory listens, or listened last. */
export function notedSocket(stateDir: string): string | null {
  return notedAddress(stateDir)?.socket ?? null;
}

/** The whole note of that broker. */
export function notedAddress(stateDir: string): BrokerAddressFile | null {
  try {
    const address = JSON.parse(readHostFile(stateDir, 'brokerAddress')) as BrokerAddressFile;
    return typeof address.socket === 'string' ? address : null;
  } catch {
    return null;
  }
}

/** The default state directory; absolute. */
export function defaultStateDir(env: NodeJS.ProcessEnv = process.env): string {
  return expandHome(
    env['REELHOST_STATE_DIR'] ?? baseFolder(env, 'state', env['XDG_STATE_HOME'], '.local/state', '/var/lib/reelhost'),
  );
}

function stateDirPath(option: string | undefined, env: NodeJS.ProcessEnv): string {
  return option === undefined ? defaultStateDir(env) : expandHome(option);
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
  if (home !== undefined && home !== '') return join(resolve(home), name);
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

/** Expands `~/x` like a shell. Other relative paths are resolved against `from`, by default the working directory. */
export function expandHome(path: string, from: string = process.cwd()): string {
  if (path === '~') return homedir();
  if (path.startsWith('~/')) return join(homedir(), path.slice(2));
  return resolve(from, path);
}

export function isFolder(path: string): boolean {
  return existsSync(path) && statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}
