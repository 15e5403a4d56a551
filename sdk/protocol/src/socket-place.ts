/**
 * Decides the path of the broker's socket, and who may own its folder. The broker and its clients use the first of
 * these that applies: an explicit path, `TAY_SOCKET_PATH`, `REELHOST_HOME`, `/run/tay` if it exists, `XDG_RUNTIME_DIR`,
 * `TMPDIR` and `/tmp`. An invalid explicit path is an error, and never falls back to the next choice.
 *
 * In a shared folder such as `/tmp`, another user may have created our subfolder first. The socket then goes into
 * `~/.tay`, which is preferred to `TMPDIR` and `/tmp` for as long as the socket file exists there.
 */
import { accessSync, constants, lstatSync, realpathSync, type Stats, statSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, normalize, resolve } from 'node:path';
import { MAX_SOCKET_PATH_BYTES } from './limits.js';
import { isForeign, type Owned, ownershipFault, ownUser } from './ownership.js';

/** The facts about the host on which the socket's path depends. */
export interface SocketPathHost {
  readonly uid: number;
  /** The user's home directory, if there is one. */
  readonly home?: string | undefined;
  isDirectory(path: string): boolean;
  /** Whether this process may create files in a directory. */
  isUsable(path: string): boolean;
  /** Returns the owner and mode of the entry at a path, without following a link. */
  entry?(path: string): Owned | undefined;
}

/** Where the socket is or will be. */
export interface SocketPlace {
  readonly path: string;
  /** Whether the broker creates the socket's folder (0700). False for a given path, and for `/run/tay`. */
  readonly automatic: boolean;
}

/** Thrown for a path that a socket cannot have, or if no usable path exists. */
export class InvalidSocketPath extends Error {
  override readonly name = 'InvalidSocketPath';
  constructor(
    message: string,
    readonly code: 'invalid_socket_path' | 'no_usable_socket_path' = 'invalid_socket_path',
  ) {
    super(message);
  }
}

const THIS_HOST = {
  isDirectory: (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false,
  isUsable(path: string): boolean {
    try {
      accessSync(path, constants.W_OK | constants.X_OK);
      return statSync(path).isDirectory();
    } catch {
      return false;
    }
  },
  entry(path: string): Owned | undefined {
    try {
      return lstatSync(path);
    } catch {
      return undefined;
    }
  },
};

/**
 * Returns the home directory from the system's user database, because `HOME` differs between a shell, cron and sudo.
 */
function homeFolder(env: Environment): string | undefined {
  try {
    return userInfo().homedir;
  } catch {
    // The user database has no entry for this user, as in many containers.
    return env['HOME'];
  }
}

type Environment = Readonly<Record<string, string | undefined>>;

/** Decides the socket's path, whether or not a socket exists there. @throws InvalidSocketPath */
export function resolveSocket(
  explicit?: string,
  env: Environment = process.env,
  facts: Partial<SocketPathHost> = {},
): SocketPlace {
  if (explicit !== undefined) return { path: checked(explicit, 'the socket path'), automatic: false };
  const named = env['TAY_SOCKET_PATH'] ?? '';
  if (named !== '') return { path: checked(named, 'TAY_SOCKET_PATH'), automatic: false };
  const root = env['REELHOST_HOME'] ?? '';
  if (root !== '')
    return { path: checked(resolve(root, 'run', 'tay.sock'), 'the socket in REELHOST_HOME'), automatic: true };
  const host = { uid: ownUser(), ...THIS_HOST, ...facts };
  if (host.isDirectory('/run/tay')) return { path: '/run/tay/tay.sock', automatic: false };
  const home = 'home' in facts ? facts.home : homeFolder(env);

  const isTaken = (path: string): boolean => {
    const entry = host.entry(path);
    return entry !== undefined && isForeign(entry, host.uid);
  };
  const inFolder = (base: string | undefined, folder: string): string[] => {
    const path = `${base}/${folder}/tay.sock`;
    const fits =
      base?.startsWith('/') === true && !path.includes('\0') && Buffer.byteLength(path) <= MAX_SOCKET_PATH_BYTES;
    return fits && host.isUsable(base) ? [normalize(path)] : [];
  };
  const automatic = (path: string): SocketPlace => ({ path, automatic: true });

  const runtime = env['XDG_RUNTIME_DIR'];
  const [own] = runtime !== undefined && isTaken(runtime) ? [] : inFolder(runtime, 'tay');
  if (own !== undefined && !isTaken(dirname(own))) return automatic(own);
  const [fallback] = inFolder(home, '.tay');
  if (fallback !== undefined && host.entry(fallback) !== undefined) return automatic(fallback);
  const [first, ...others] = [env['TMPDIR'], '/tmp'].flatMap((base) => inFolder(base, `tay-${host.uid}`));
  const inOrder = [first, fallback, ...others].filter((path) => path !== undefined);
  const free = inOrder.find((path) => !isTaken(dirname(path)));
  if (free !== undefined) return automatic(free);
  const why = first === undefined ? '' : `, because another user holds ${dirname(first)}`;
  const message = `there is no usable folder for the socket${why}: give --socket, or set TAY_SOCKET_PATH`;
  throw new InvalidSocketPath(message, 'no_usable_socket_path');
}

/** The path of {@link resolveSocket}. @throws InvalidSocketPath */
export function resolveSocketPath(...from: Parameters<typeof resolveSocket>): string {
  return resolveSocket(...from).path;
}

function checked(path: string, source: string): string {
  const refuse = (problem: string): never => {
    throw new InvalidSocketPath(`${source} ${problem}: ${path.slice(0, 200)}`);
  };
  if (path.includes('\0') || /\p{Surrogate}/u.test(path)) refuse('has characters that no path can have');
  if (!path.startsWith('/')) refuse('must be an absolute path');
  const bytes = Buffer.byteLength(path);
  if (bytes > MAX_SOCKET_PATH_BYTES)
    refuse(`has ${bytes} bytes, at most ${MAX_SOCKET_PATH_BYTES} are possible; choose a shorter one`);
  return normalize(path);
}

/**
 * Returns null if other users cannot replace a socket in this folder, and otherwise the reason why they can.
 * @throws the error of the file system
 */
export function socketFolderFault(folder: string): string | null {
  const entry = lstatSync(folder);
  if (!entry.isSymbolicLink())
    return entry.isDirectory() ? ownershipFault(folder, entry) : `${folder} is not a directory`;
  return isForeign(entry) ? ownershipFault(folder, entry) : ownershipFault(folder, statSync(folder));
}

/**
 * Returns null if a client may trust this socket, otherwise the reason. `socket` describes the opened socket.
 *
 * A socket for a group (0660) may belong to another user if root gave that user the folder. Such a socket is trusted
 * only if nobody but root can write to the folders above that folder.
 */
export function socketFault(path: string, socket: Stats): string | null {
  if (!socket.isSocket()) return `${path} is not a socket`;
  const folder = dirname(path);
  const fault = socketFolderFault(folder) ?? (isForeign(socket) ? ownershipFault(path, socket) : null);
  return fault !== null && isShared(socket, realpathSync(folder)) ? null : fault;
}

function isShared(socket: Stats, folder: string): boolean {
  const { uid, mode } = lstatSync(folder);
  const isTheirs = (uid === 0 || uid === socket.uid) && (mode & 0o022) === 0 && (socket.mode & 0o002) === 0;
  return isTheirs && foldersAbove(folder).every((above) => above.uid === 0 && (above.mode & 0o022) === 0);
}

function foldersAbove(folder: string): Stats[] {
  const above = dirname(folder);
  return above === folder ? [] : [lstatSync(above), ...foldersAbove(above)];
}
