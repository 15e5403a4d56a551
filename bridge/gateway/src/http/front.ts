/**
 * Serves the gateway's only port: WebSocket upgrades for runners, and HTTP for other clients. It routes requests and
 * checks the bearer token of the internal API. Unauthenticated clients may send anything here, so no event handler in
 * this file may throw, and the memory and time that such a client can use must be bounded.
 */
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer, Server as HttpsServer } from 'node:https';
import type { Duplex } from 'node:stream';
import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import { CLOSE_CODES, CONNECT_PATH, gatewayHostOf, MAX_MESSAGE_BYTES, SUBPROTOCOL } from '@reelhost/reelbolt-protocol';
import { type WebSocket, WebSocketServer } from 'ws';
import type { Mount } from '../options.js';
import { meterBy } from '../runners/channel.js';
import type { Stranger } from '../runners/connection.js';
import type { Caller } from '../senders/senders.js';
import { DatabaseAway } from '../store/database.js';
import { type AddressOf, ownerOf } from './client-address.js';
import {
  bearerOf,
  type HttpAnswer,
  HttpError,
  type HttpRequest,
  readRequest,
  requireToken,
  writeAnswer,
} from './http-answer.js';
import { Newcomers } from './newcomers.js';
import { listenForOwner } from './owner-socket.js';

/** The dependencies and options of {@link Front}. The routes in `open` need no token. */
export interface FrontParts {
  readonly host: string;
  readonly port: number;
  /** The folder for a socket that only the owner of the gateway can use. */
  readonly ownerFolder: string | undefined;
  readonly tls: { readonly cert: string; readonly key: string } | undefined;
  readonly internalToken: string | undefined;
  readonly maxStrangersPerAddress: number;
  readonly maxNewcomersPerAddress: number;
  readonly addressOf: AddressOf;
  readonly now: () => number;
  readonly log: EventLog;
  /** Receives each new WebSocket, before its hello. */
  readonly connected: (socket: WebSocket, stranger: Stranger) => void;
  readonly internal: (request: HttpRequest, path: string) => Promise<HttpAnswer>;
  /** Authenticates and serves senders. Without it, the internal API accepts only the internal token. */
  readonly senders?: {
    readonly identify: (token: string) => Promise<Caller | undefined>;
    readonly confirm: (sender: Caller) => Promise<Caller>;
    readonly answer: (sender: Caller, request: HttpRequest, path: string) => Promise<HttpAnswer>;
  };
  readonly open: Readonly<Record<string, (request: IncomingMessage, response: ServerResponse) => Promise<HttpAnswer>>>;
  readonly mounts: Readonly<Record<string, Mount>>;
  /** Answers the requests of signed URLs. Returns false for all others. */
  readonly files: (request: IncomingMessage, response: ServerResponse) => boolean;
}

const INTERNAL = '/internal/v1';
/**
 * A request must arrive in full within this time. The response may take longer, because reading a job can long-poll.
 */
const REQUEST_WITHIN_MS = 60_000;
const HEADERS_WITHIN_MS = 20_000;
const CHECK_EVERY_MS = 5_000;
/** The most that a client may send before its welcome, in bytes. A hello that lists thousands of jobs fits. */
const HELLO_BYTES = 512 * 1024;
/**
 * Limits the number of fragments in a WebSocket message, because each costs a hundred bytes of memory besides its text.
 * Common clients send fragments of 4 KiB, so the largest message fits. This is a separate object because the type
 * declarations of ws lack the option.
 */
const PIECES = { maxFragments: 2_048 };
const CLOSE_WITHIN_MS = 1_000;
/**
 * The idle timeout of an HTTP connection. It exceeds that of common load balancers, so that they close the connection
 * first.
 */
const KEEP_ALIVE_MS = 75_000;

/** The gateway's HTTP and WebSocket server. */
export class Front {
  readonly #server: Server;
  readonly #sockets: WebSocketServer;
  readonly #newcomers: Newcomers;
  /** The number of WebSockets that have not been welcomed yet, by address. */
  readonly #strangers = new Map<string, number>();
  #ownerServer: Server | undefined;
  #isClosed = false;

  constructor(private readonly parts: FrontParts) {
    const limits = {
      // An upload may take hours. File transfers have their own timeout, and `#serve` sets one for all other requests.
      requestTimeout: 0,
      headersTimeout: HEADERS_WITHIN_MS,
      connectionsCheckingInterval: CHECK_EVERY_MS,
      keepAliveTimeout: KEEP_ALIVE_MS,
    };
    this.#server = parts.tls === undefined ? createHttpServer(limits) : createHttpsServer({ ...limits, ...parts.tls });
    this.#newcomers = new Newcomers(this.#server, parts.maxNewcomersPerAddress, (address) =>
      parts.log('warn', 'connection.refused', { why: 'too many unauthenticated connections', address }),
    );
    this.#sockets = new WebSocketServer({
      noServer: true,
      maxPayload: MAX_MESSAGE_BYTES,
      ...PIECES,
      perMessageDeflate: false,
      // The message parser validates UTF-8 itself.
      skipUTF8Validation: true,
      clientTracking: false,
      handleProtocols: (offered) => (offered.has(SUBPROTOCOL) ? SUBPROTOCOL : false),
    });
    // Add a `Date` header to the upgrade response, so that a runner can compare its clock with the gateway's.
    this.#sockets.on('headers', (headers) => headers.push(`Date: ${new Date(parts.now()).toUTCString()}`));
    this.#server.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
    this.#server.on('request', (request, response) => void this.#serve(request, response));
  }

  /** Resolves when the port accepts connections. @throws if the address cannot be used */
  async listen(): Promise<void> {
    const { port, host, ownerFolder, log } = this.parts;
    this.#server.listen(port, host);
    await once(this.#server, 'listening');
    if (ownerFolder === undefined) return;
    try {
      this.#ownerServer = await listenForOwner(ownerFolder, (...call) => void this.#serve(...call, true));
    } catch (cause) {
      log('warn', 'owner_socket.unavailable', { reason: String(cause) });
    }
  }

  /** Returns the URL of the listening port, such as `ws://127.0.0.1:1234`. With TLS the scheme is `wss` or `https`. */
  url(scheme: 'ws' | 'http'): string {
    const address = this.#server.address();
    if (address === null || typeof address === 'string') throw new Error('the gateway does not listen');
    const host = this.parts.host.includes(':') ? `[${this.parts.host}]` : this.parts.host;
    return `${scheme}${this.parts.tls === undefined ? '' : 's'}://${host}:${address.port}`;
  }

  useCertificate(pair: NonNullable<FrontParts['tls']>): void {
    if (!(this.#server instanceof HttpsServer)) throw new Error('this gateway was started without TLS');
    this.#server.setSecureContext(pair);
  }

  /** Refuses further WebSocket upgrades. HTTP requests are still served. */
  refuseRunners(): void {
    this.#isClosed = true;
  }

  /** Accepts no more connections and ends the HTTP ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#ownerServer?.close();
    this.#ownerServer?.closeAllConnections();
    if (!this.#server.listening) return;
    this.#server.closeAllConnections();
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    // Destroy a refused socket, because it has no timeout any more and the client could keep it half open for ever.
    const refuse = (status: string): void =>
      void socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`, () => socket.destroy());
    socket.on('error', destroy);
    const dialledHost = hostOf(request);
    if (dialledHost === undefined) return refuse('400 Bad Request');
    if (pathOf(request) !== CONNECT_PATH) return refuse('404 Not Found');
    if (this.#isClosed) return refuse('503 Service Unavailable');
    const offered = String(request.headers['sec-websocket-protocol'] ?? '').split(',');
    if (!offered.some((name) => name.trim() === SUBPROTOCOL)) {
      this.parts.log('info', 'upgrade.refused', { why: 'subprotocol' });
      return refuse('400 Bad Request');
    }
    const address = ownerOf(this.parts.addressOf(request));
    const strangers = this.#strangers.get(address) ?? 0;
    if (strangers >= this.parts.maxStrangersPerAddress) {
      this.parts.log('warn', 'upgrade.refused', { why: 'too many connections without a hello', address });
      return refuse('429 Too Many Requests');
    }
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) => {
      socket.off('error', destroy);
      meterBy(webSocket, request.socket);
      this.#strangers.set(address, (this.#strangers.get(address) ?? 0) + 1);
      const endMeter = closeIfLarge(webSocket, socket);
      let isKnown = false;
      const known = (): void => {
        if (isKnown) return;
        isKnown = true;
        webSocket.off('close', known);
        this.#newcomers.trust(request.socket);
        endMeter();
        const left = (this.#strangers.get(address) ?? 1) - 1;
        if (left > 0) this.#strangers.set(address, left);
        else this.#strangers.delete(address);
      };
      webSocket.on('close', known);
      this.parts.connected(webSocket, { host: dialledHost, known });
    });
  }

  async #serve(request: IncomingMessage, response: ServerResponse, isOwner = false): Promise<void> {
    response.setHeader('Date', new Date(this.parts.now()).toUTCString());
    try {
      if (this.parts.files(request, response)) return;
      const late = setTimeout(() => request.destroy(), REQUEST_WITHIN_MS);
      request.once('end', () => clearTimeout(late)).once('close', () => clearTimeout(late));
      const place = pathOf(request).split('/', 2)[1] ?? '';
      const mount = Object.hasOwn(this.parts.mounts, place) ? this.parts.mounts[place] : undefined;
      if (mount !== undefined) await mount(request, response);
      else writeAnswer(response, await this.#answer(request, response, isOwner));
    } catch (cause) {
      writeAnswer(response, this.#failure(cause).answer);
    }
  }

  #failure(cause: unknown): HttpError {
    if (cause instanceof HttpError) return cause;
    if (cause instanceof DatabaseAway) {
      return new HttpError(503, 'database_unavailable', 'the database is unavailable; try again in a moment');
    }
    // Log a client's disconnect during its request only at debug level, because the gateway is not at fault.
    const isGone = cause instanceof Error && 'code' in cause && cause.code === 'ECONNRESET';
    this.parts.log(isGone ? 'debug' : 'error', 'request.failed', { error: String(cause) });
    return new HttpError(500, 'internal_error', 'the gateway failed');
  }

  async #answer(request: IncomingMessage, response: ServerResponse, isOwner: boolean): Promise<HttpAnswer> {
    const path = pathOf(request);
    const open = Object.hasOwn(this.parts.open, path) ? this.parts.open[path] : undefined;
    if (open !== undefined) return await open(request, response);
    if (path === CONNECT_PATH) {
      response.setHeader('Upgrade', 'websocket');
      throw new HttpError(
        426,
        'upgrade_required',
        'a proxy does not pass WebSockets; it must forward the Upgrade and Connection headers',
      );
    }
    if (!path.startsWith(`${INTERNAL}/`)) throw new HttpError(404, 'not_found', 'there is no such route');
    const { senders, internalToken } = this.parts;
    const token = bearerOf(request.headers);
    // Accept senders only if an internal token is configured, because a replica needs that token to forward a sender's
    // op to another replica.
    const invited = isOwner || !internalToken ? undefined : await senders?.identify(token);
    if (!isOwner && invited === undefined) requireToken(request.headers, internalToken);
    this.#newcomers.trust(request.socket);
    const read = await readRequest(request, response);
    const route = read.path.slice(INTERNAL.length);
    if (senders === undefined || invited === undefined) return await this.parts.internal(read, route);
    // Check the sender again, because it may have been revoked while the request body was being read.
    return await senders.answer(await senders.confirm(invited), read, route);
  }
}

function destroy(this: Duplex): void {
  this.destroy();
}

/**
 * Closes a socket that sends more than a hello needs, before the oversized frame can fill the memory. Returns a
 * function that lifts the limit.
 */
function closeIfLarge(webSocket: WebSocket, socket: Duplex): () => void {
  let bytes = 0;
  const count = (chunk: Buffer): void => {
    bytes += chunk.length;
    if (bytes <= HELLO_BYTES) return;
    socket.off('data', count);
    webSocket.close(CLOSE_CODES.tooLarge, 'the hello is too large');
    socket.pause();
    setTimeout(() => webSocket.terminate(), CLOSE_WITHIN_MS).unref();
  };
  socket.on('data', count);
  return () => void socket.off('data', count);
}

/** Returns the path without its query. It uses no URL parser, which could throw on untrusted input. */
function pathOf(request: IncomingMessage): string {
  return (request.url ?? '/').split('?', 1)[0] ?? '';
}

/** The hostname that the runner dialled, or undefined if the Host header has none. */
function hostOf(request: IncomingMessage): string | undefined {
  try {
    return gatewayHostOf(request.headers.host ?? '');
  } catch {
    return undefined;
  }
}
