/**
 * Connects to the broker's socket, if it belongs to this user or to root. The process behind it gives orders and reads
 * arguments. The check and the connection use the same open file, so nobody can exchange the socket in between.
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

/** Begins to connect. @throws BrokerError as {@link dialError} makes it */
export function connectToBroker(named: string): Socket {
  try {
    const path = ownersPath(lastingPath(named));
    if (!HAS_DESCRIPTOR_PATHS) {
      assertTrusted(path, lstatSync(path));
      // The folder is closed to others or sticky, so they cannot exchange our socket.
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

/** A logout removes an executor's socket. The broker also serves it under the same name in `/tmp/tay-<uid>`. */
function lastingPath(path: string): string {
  if (!EXECUTOR_SOCKET.test(path) || existsSync(path)) return path;
  const folder = `/tmp/tay-${ownUser()}`;
  const lasting = join(folder, basename(path));
  return existsSync(lasting) && lstatSync(folder).uid === ownUser() ? lasting : path;
}

/** The broker knows its owner by the private twin of a shared socket. It makes the twin first, so that is checked last. */
function ownersPath(path: string): string {
  if ((lstatSync(path).mode & 0o022) === 0) return path;
  const twin = lstatSync(path + OWNER_SOCKET_SUFFIX, { throwIfNoEntry: false });
  return twin?.isSocket() === true && twin.uid === process.geteuid?.() ? path + OWNER_SOCKET_SUFFIX : path;
}

function assertTrusted(path: string, socket: Stats): void {
  const fault = socketFault(path, socket);
  if (fault !== null) throw new BrokerError('socket_forbidden', fault);
}

/** What an error of the socket means: `not_running`, `unavailable`, `socket_forbidden`, or the error as it is. */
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
