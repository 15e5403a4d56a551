/**
 * Limits the TCP connections that have not authenticated yet. Each uses a file descriptor, so one computer could use
 * them all up with idle connections, and the gateway could then open neither a file nor its database.
 */
import { readFileSync } from 'node:fs';
import type { Server, Socket } from 'node:net';
import { ownerOf } from './client-address.js';

/** The file descriptors that are reserved for the gateway's database, log, uploads and calls to other gateways. */
const OWN_FILES = 100;

/** Returns how many files this process may open, or infinity if that is unknown, as on systems other than Linux. */
function openFilesLimit(): number {
  try {
    const found = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'));
    return found === null ? Number.POSITIVE_INFINITY : Number(found[1]);
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}

/** Counts the unauthenticated connections of one server, and refuses those beyond the limit. */
export class Newcomers {
  /** The remote ports of the unauthenticated connections, by address. */
  readonly #ports = new Map<string, Set<number | undefined>>();
  /** The `close` handler that all sockets share. A socket still has its remote address when this runs. */
  readonly #ended: (this: Socket) => void;

  /**
   * One address may have `most` unauthenticated connections, but never more than half of the server's connection limit.
   */
  constructor(
    server: Server,
    private readonly most: number,
    private readonly refused: (address: string) => void,
  ) {
    const files = openFilesLimit();
    if (Number.isFinite(files)) {
      server.maxConnections = Math.max(OWN_FILES, files - OWN_FILES);
      this.most = Math.min(most, server.maxConnections / 2);
    }
    const newcomers = this;
    this.#ended = function ended(): void {
      newcomers.trust(this);
    };
    server.on('connection', (socket) => this.#arrived(socket));
  }

  /**
   * Stops counting a connection as unauthenticated. It finds the connection by address and port, because with TLS a
   * request's socket is not the object that the server accepted.
   */
  trust({ remoteAddress = '', remotePort }: Socket): void {
    this.#forget(ownerOf(remoteAddress), remotePort);
  }

  #arrived(socket: Socket): void {
    const { remoteAddress = '', remotePort } = socket;
    const owner = ownerOf(remoteAddress);
    const ports = this.#ports.get(owner) ?? new Set();
    if (ports.size >= this.most) {
      this.refused(remoteAddress);
      socket.destroy();
      return;
    }
    this.#ports.set(owner, ports.add(remotePort));
    socket.on('close', this.#ended);
  }

  #forget(owner: string, port: number | undefined): void {
    const ports = this.#ports.get(owner);
    ports?.delete(port);
    if (ports?.size === 0) this.#ports.delete(owner);
  }
}
