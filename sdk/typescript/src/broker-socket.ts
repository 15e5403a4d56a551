/**
 * Connects to the broker's socket, if it belongs to this user or to root. The check matters because the process behind
 * the socket can start jobs and read their arguments. On Linux the check and the connection use the same open file, so
 * nobody can replace the socket in between.
 */
import { closeSync, constants, existsSync, fstatSync, lstatSync, openSync, type Stats } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { basename, join } from 'node:path';
import { ownUser, socketFault } from '@reelhost/protocol';
import { OWNER_SOCKET_SUFFIX } from '@reelhost/protocol/internal';
import { BrokerError } from './errors.js';

/** Linux's O_PATH: names a file without opening it for reading. Node has no constant for it. */
const O_PATH = 0o10000000;
const HAS_DESCRIPTOR_PATHS = process.platform === 'linux' && existsSync('/proc/self/fd');
const EXECUTOR_SOCKET = /\/tay\/[0-9a-f]{8}$/;

/** Begins to connect to the broker. @throws BrokerError with one of the codes of {@link dialError} */
export function connectToBroker(named: string): Socket {
  try {
    const path = ownersPath(lastingPath(named));
    if (!HAS_DESCRIPTOR_PATHS) {
      assertTrusted(path, lstatSync(path));
      // Other users cannot replace the socket after the check, because its folder is sticky or not writable for them.
      return connect({ path });
    }
    const file = openSync(path, O_PATH | constants.O_NOFOLLOW);
    try {
      assertTrusted(path, fstatSync(file));
      return connect({ path: `/proc/self/fd/${file}` });
    } finally {
      closeSync(file);
    }
  } catch (error) {
    throw dialError(named, error);
  }
}

/**
 * Returns the broker's persistent socket of the same name in `/tmp/tay-<uid>`, if `path` is an executor's socket that a
 * logout has removed. Returns `path` otherwise, and also if there is no such persistent socket.
 */
function lastingPath(path: string): string {
  if (!EXECUTOR_SOCKET.test(path) || existsSync(path)) return path;
  const folder = `/tmp/tay-${ownUser()}`;
  const lasting = join(folder, basename(path));
  return existsSync(lasting) && lstatSync(folder).uid === ownUser() ? lasting : path;
}

/**
 * Returns the path of the owner's socket if `path` is a shared socket and this user is the owner, because the broker
 * recognises its owner there. Otherwise it returns `path`. It checks `path` first so that it cannot miss the owner's
 * socket of a starting broker, which creates that socket before the shared one.
 */
function ownersPath(path: string): string {
  if ((lstatSync(path).mode & 0o022) === 0) return path;
  const ownerSocket = lstatSync(path + OWNER_SOCKET_SUFFIX, { throwIfNoEntry: false });
  return ownerSocket?.isSocket() === true && ownerSocket.uid === process.geteuid?.()
    ? path + OWNER_SOCKET_SUFFIX
    : path;
}

function assertTrusted(path: string, socket: Stats): void {
  const fault = socketFault(path, socket);
  if (fault !== null) throw new BrokerError('socket_forbidden', fault);
}

/** Converts a socket error to `not_running`, `unavailable` or `socket_forbidden`. Other errors are returned as is. */
export function dialError(path: string, error: unknown): unknown {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  if (code === 'ENOENT' || code === 'ECONNREFUSED') {
    return new BrokerError('not_running', `no broker listens at ${path} (${code})`, { cause: error });
  }
  // A broker that closes with unread bytes, such as a hello, resets the connection.
  if (code === 'ECONNRESET' || code === 'EPIPE') {
    return new BrokerError('unavailable', `the broker closed the connection (${code})`, { cause: error });
  }
  if (code !== 'EACCES') return error;
  const message = `this user may not open ${path}${ownerOf(path)}: ask its owner, or run a broker of your own`;
  return new BrokerError('socket_forbidden', message, { cause: error });
}

function ownerOf(path: string): string {
  try {
    const { uid, mode } = lstatSync(path);
    return `, which belongs to user ${uid} (mode ${(mode & 0o777).toString(8).padStart(4, '0')})`;
  } catch {
    return '';
  }
}
