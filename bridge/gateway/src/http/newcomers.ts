/**
 * TCP connections that have shown no credential yet. Each takes an open file. One computer could take them all with
 * connections that never say a word, and then the gateway could open neither a file nor its database.
 */
import { readFileSync } from 'node:fs';
import type { Server, Socket } from 'node:net';
import { ownerOf } from './client-address.js';

/** Files that the gateway needs for itself: its database, its log, uploads, other gateways. */
const OWN_FILES = 100;

/** How many files this process may open. Only Linux tells. */
function openFilesLimit(): number {
  try {
    const found = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'));
    return found === null ? Number.POSITIVE_INFINITY : Number(found[1]);
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}

/** Watches one port. */
export class Newcomers {
  /** Those of the other side, by its address. */
  readonly #ports = new Map<string, Set<number | undefined>>();
  /** One function hears the end of all sockets. They still know their address then. */
  readonly #ended: (this: Socket) => void;

  /** One address may have `most` of them, and never more than half of all open files. */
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

  /** The other side has shown who it is. A request over TLS has another socket, but the same address and port. */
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
