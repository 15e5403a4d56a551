/**
 * Creates the listening socket and its folder. The folder is made private, or refused when other users could replace
 * the socket.
 *
 * Only the holder of the lock beside the socket binds it, at its final name and with its final mode. It replaces
 * nothing except a socket without a listener. When its file is removed, it is bound again; open connections stay.
 *
 * A shared socket has a second, private socket beside it, the owner's socket, which only the owner can open.
 * Connections there need no lookup of their user.
 */
import { chmodSync, lstatSync, readFileSync, unlinkSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { Refusal } from '@reelhost/daemon/process/refusal';
import { ownUser, type SocketPlace, socketFolderFault } from '@reelhost/protocol';
import { OWNER_SOCKET_SUFFIX } from '@reelhost/protocol/internal';
import { type ForeignTest, isShared, SharingWatch } from './sharing-watch.js';

const PROBE_MS = 2000;
export const PRIVATE_MODE = 0o600;

export class SocketServer {
  #server: Server | null = null;
  #inode = 0;
  #ownerSocket: SocketServer | undefined;
  #sharing: SharingWatch | undefined;

  /**
   * @param mode 0o600 or 0o660
   * @param onConnection is called with each new connection, which is paused. If the peer may be another user than the
   * owner, it also gets `foreignTest`, which decides that from the peer's user id.
   */
  constructor(
    private readonly path: string,
    private readonly mode: number,
    private readonly maxConnections: number,
    private readonly onConnection: (socket: Socket, foreignTest: ForeignTest | undefined) => void,
    private readonly onRefused: () => void,
    hasOwnerSocket: boolean = mode !== PRIVATE_MODE,
  ) {
    if (hasOwnerSocket) this.#ownerSocket = this.#newOwnerSocket();
  }

  /** Binds the socket. @throws Refusal when something else is at the path. */
  async listen(): Promise<void> {
    await clearPath(this.path);
    // Bind the owner's socket first, so that a client which finds the shared socket finds both.
    await this.#ownerSocket?.listen();
    await this.#bind();
  }

  /** Whether the file at the path is this server's socket. */
  get inPlace(): boolean {
    return inodeOf(this.path) === this.#inode && this.#ownerSocket?.inPlace !== false;
  }

  /** Binds this socket and the owner's socket again if their files are gone. Returns whether it has bound either. */
  async restore(): Promise<boolean> {
    const isOwnerSocketRestored = (await this.#ownerSocket?.restore()) === true;
    if (inodeOf(this.path) !== null) return isOwnerSocketRestored;
    this.#server?.close();
    this.#server = null;
    await this.#bind();
    return true;
  }

  /**
   * Adds the owner's socket if a `chmod` has opened this socket to other users. @throws Refusal if its path is taken
   */
  async followMode(): Promise<void> {
    this.#sharing?.check();
    if (this.#ownerSocket !== undefined) this.#ownerSocket.#sharing?.check();
    if (this.#ownerSocket !== undefined || !isShared(this.path)) return;
    const ownerSocket = this.#newOwnerSocket();
    await ownerSocket.listen();
    if (this.#server === null) ownerSocket.close();
    else this.#ownerSocket = ownerSocket;
  }

  /** Stops accepting connections, and removes the socket file unless another file has replaced it. */
  close(): void {
    // `close` unlinks whatever is at the path, so skip it if another file has replaced the socket.
    if ((inodeOf(this.path) ?? this.#inode) === this.#inode) this.#server?.close();
    else this.#server?.unref();
    this.#server = null;
    this.#ownerSocket?.close();
  }

  #newOwnerSocket(): SocketServer {
    const { path, maxConnections, onConnection, onRefused } = this;
    return new SocketServer(path + OWNER_SOCKET_SUFFIX, PRIVATE_MODE, maxConnections, onConnection, onRefused);
  }

  async #bind(): Promise<void> {
    const { path, mode } = this;
    const server = createServer({ allowHalfOpen: false, pauseOnConnect: true });
    server.maxConnections = this.maxConnections;
    server.on('drop', this.onRefused);
    // Set the mode through the umask, because other users could connect between the bind and a chmod.
    const before = process.umask(0o777 & ~mode);
    try {
      await new Promise<void>((resolve, reject) => {
        server.once('error', reject);
        server.listen({ path, backlog: 511 }, resolve);
        process.umask(before);
      });
    } catch (cause) {
      throw new Refusal('socket_path_unavailable', `cannot listen at ${path}: ${(cause as Error).message}`, {
        cause,
      });
    } finally {
      process.umask(before);
    }
    this.#server = server;
    chmodSync(path, mode);
    const sharing = new SharingWatch(path, server);
    server.on('connection', (socket) => this.onConnection(socket, sharing.check()));
    server.on('error', () => undefined);
    this.#sharing = sharing;
    this.#inode = inodeOf(path) ?? 0;
  }
}

/** Removes a socket nobody listens on. Anything else at the path stays untouched and is an error. */
async function clearPath(path: string): Promise<void> {
  const stat = lstatSync(path, { throwIfNoEntry: false });
  if (stat === undefined) return;
  if (!stat.isSocket())
    throw new Refusal('socket_path_exists', `${path} exists and is not a socket; it was left untouched`);
  const answer = await probe(path);
  if (answer === 'ENOENT') return;
  if (answer === 'connected') throw new Refusal('socket_path_in_use', `another process listens at ${path}`);
  if (answer !== 'ECONNREFUSED') throw new Refusal('socket_path_unavailable', `${path} cannot be checked: ${answer}`);
  const again = lstatSync(path, { throwIfNoEntry: false });
  if (again?.isSocket() === true && again.ino === stat.ino) unlinkSync(path);
}

function probe(path: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(path);
    const done = (answer: string): void => {
      socket.destroy();
      resolve(answer);
    };
    socket.setTimeout(PROBE_MS, () => done('connected'));
    socket.once('connect', () => done('connected'));
    socket.once('error', (error: NodeJS.ErrnoException) => done(error.code ?? 'unknown'));
  });
}

function inodeOf(path: string): number | null {
  try {
    return lstatSync(path).ino;
  } catch {
    // During a login or logout, the folder of a socket can be root's for a moment.
    return null;
  }
}

/** Descriptors kept for the journal, locks, logs and the event loop. */
const OWN_DESCRIPTORS = 48;

/** Returns the configured connection limit, lowered to fit the process's limit of open files. */
export function connectionLimit(configured: number): number {
  try {
    const line = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'));
    if (line === null) return configured;
    return Math.min(configured, Math.max(8, Number(line[1]) - OWN_DESCRIPTORS));
  } catch {
    return configured;
  }
}

/** Makes or checks the folder of the socket. @throws Refusal when others could replace the socket */
export function prepareSocketDirectory(socketLocation: SocketPlace): void {
  const directory = dirname(socketLocation.path);
  const refuse = (fault: string): never => {
    throw new Refusal('unsafe_socket_directory', fault);
  };
  if (socketLocation.automatic) {
    makePrivateFolder(directory);
    const entry = lstatSync(directory);
    if (!entry.isDirectory()) refuse(`${directory} is not a directory`);
    if (entry.uid === ownUser()) chmodSync(directory, 0o700);
  }
  let fault: string | null;
  try {
    fault = socketFolderFault(directory);
  } catch (cause) {
    const message = `the directory ${directory} does not exist; create it first`;
    throw new Refusal('invalid_socket_path', message, { cause });
  }
  if (fault !== null) refuse(fault);
}
