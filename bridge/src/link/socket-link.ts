/**
 * Runs the WebSocket to the gateway, without interpreting its messages. Every event carries the generation of its
 * socket. An abandoned socket is destroyed without a close handshake.
 *
 * An inbound message over `maxMessageBytes` closes the socket with 1009. Compression and redirects are off. If the
 * gateway does not read, the link stops reading too, and if the unsent data still grows, it ends the connection.
 */

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { InvalidProxy, TunnelRefused } from '@reelhost/daemon/net/tunnel';
import { USER_AGENT } from '@reelhost/daemon/user-agent';
import WebSocket from 'ws';
import { ConfigError } from '../config-error.js';
import type { LinkEvent } from '../core/link.js';
import { httpGet } from './http-get.js';
import { type RouteOptions, routeOf } from './route.js';

/** With more unsent data than this, the link reports backpressure, and the upstream delays progress messages. */
const BACKPRESSURE_BYTES = 1024 * 1024;
/**
 * With more unsent data than this, the bridge stops reading from the socket. Large op results are throttled (pacing.ts)
 * and stay below this limit, so the gateway's acknowledgements of them are still read.
 */
const PAUSE_BYTES = 10 * 1024 * 1024;
/** If more data than this is still unsent, `send` ends the connection. */
const MAX_BUFFERED_BYTES = 40 * 1024 * 1024;
/** Once this much of an incomplete message has arrived, the link emits `linkReceiving`. */
const RECEIVING_BYTES = 16 * 1024;
/** The timeout of a whole HTTP GET. */
const GET_MS = 20_000;

export const UPGRADE_FIX = 'it must forward the Upgrade and Connection headers';

export type Endpoint = {
  readonly url: URL;
  readonly subprotocol?: string;
  /**
   * Returns the headers of the upgrade request. It is called for each dial, so a new credential needs no restart.
   * @throws ConfigError
   */
  readonly headers?: () => Record<string, string>;
  readonly maxMessageBytes: number;
};

export type DialOptions = Endpoint & RouteOptions;

type TrackedSocket = {
  readonly generation: number;
  readonly socket: WebSocket;
  /** The HTTP GETs in flight. */
  readonly requests: Set<AbortController>;
  hasBackpressure: boolean;
};

export class SocketLink {
  /** The sockets by generation. There are two only while one replaces the other. */
  readonly #open = new Map<number, TrackedSocket>();

  constructor(
    private readonly options: DialOptions,
    private readonly emit: (event: LinkEvent) => void,
  ) {}

  /** Opens connection number `generation` and destroys all others but `keep`. */
  dial(generation: number, keep?: number): void {
    for (const other of this.#open.keys()) if (other !== keep) this.destroy(other);
    const { url, subprotocol, headers, maxMessageBytes } = this.options;
    const failed = (message: string, rateLimitedSec: number | null = null): LinkEvent => {
      return { kind: 'linkFailed', generation, message, rateLimitedSec };
    };
    let socket: WebSocket;
    let route = 'direct';
    try {
      const { name, options } = routeOf(this.options);
      route = name;
      socket = new WebSocket(url, subprotocol, {
        headers: { ...USER_AGENT, ...headers?.() },
        perMessageDeflate: false,
        maxPayload: maxMessageBytes,
        followRedirects: false,
        ...options,
      });
    } catch (error) {
      queueMicrotask(() => this.emit(failed(causeOf(error, url, route))));
      return;
    }
    const current: TrackedSocket = { generation, socket, requests: new Set(), hasBackpressure: false };
    this.#open.set(generation, current);
    let skewMs: number | null = null;
    let failure: LinkEvent | null = null;
    let isOpened = false;
    let tooLarge = false;
    socket.on('upgrade', (response: IncomingMessage) => {
      const serverMs = Date.parse(response.headers.date ?? '');
      if (!Number.isNaN(serverMs)) skewMs = Date.now() - serverMs;
      socket.once('open', () =>
        watchArrivals(socket, response.socket, (isReceiving) =>
          this.emit({ kind: 'linkReceiving', generation, isReceiving }),
        ),
      );
    });
    socket.on('open', () => {
      isOpened = true;
      this.emit({ kind: 'linkUpgraded', generation, skewMs });
    });
    const refused = (status: number, headers: IncomingHttpHeaders): LinkEvent => ({
      ...failed(refusalOf(status, route), status === 429 ? retryAfterOf(headers) : null),
      ...(status === 426 && { isUpgradeStripped: true }),
    });
    socket.on('unexpected-response', (request, response) => {
      failure ??= refused(response.statusCode ?? 0, response.headers);
      request.destroy();
      socket.terminate();
    });
    socket.on('message', (data: Buffer, isBinary: boolean) => {
      // We are closing: ignore what still arrives.
      if (socket.readyState !== WebSocket.OPEN) return;
      this.emit(isBinary ? { kind: 'binaryReceived', generation } : { kind: 'textReceived', generation, data });
    });
    socket.on('pong', (data) =>
      this.emit({ kind: 'pongReceived', generation, ...(data.length > 0 && { mark: Number(String(data)) }) }),
    );
    socket.on('error', (error) => {
      if ('code' in error && error.code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') tooLarge = true;
      failure ??=
        error instanceof TunnelRefused ? refused(error.status, error.headers) : failed(causeOf(error, url, route));
    });
    socket.on('close', (code, reason) => {
      this.#forget(current);
      if (!isOpened) return this.emit(failure ?? failed(`no connection (${code})`));
      // Report an oversized inbound message as 1006, because the upstream takes 1009 to mean that its own message was
      // too large.
      this.emit({ kind: 'linkClosed', generation, code: tooLarge ? 1006 : code, reason: reason.toString('utf8') });
    });
  }

  /** Sends one message. It is dropped when that connection is gone. */
  send(generation: number, text: string): void {
    const current = this.#open.get(generation);
    if (current?.socket.readyState !== WebSocket.OPEN) return;
    const { socket } = current;
    if (socket.bufferedAmount > MAX_BUFFERED_BYTES) {
      return socket.terminate();
    }
    socket.send(text, () => this.#measure(current));
    this.#measure(current);
  }

  ping(generation: number, sequenceNumber?: number): void {
    const socket = this.#open.get(generation)?.socket;
    if (socket?.readyState === WebSocket.OPEN) socket.ping(sequenceNumber?.toString());
  }

  /** Starts an HTTP GET to the server. Emits `httpAnswered`, unless connection `generation` ends first. */
  get(generation: number, path: string): void {
    const current = this.#open.get(generation);
    if (current === undefined) return;
    const request = new AbortController();
    const timer = setTimeout(() => request.abort(), GET_MS);
    current.requests.add(request);
    void httpGet(this.options, path, request.signal).then((reply) => {
      clearTimeout(timer);
      current.requests.delete(request);
      if (this.#open.has(generation)) this.emit({ kind: 'httpAnswered', generation, reply, wallMs: Date.now() });
    });
  }

  /** Begins the close handshake. The upstream destroys the socket when that takes too long. */
  close(generation: number, code: number, reason: string): void {
    this.#open.get(generation)?.socket.close(code, reason.slice(0, 120));
  }

  destroy(generation: number): void {
    const current = this.#open.get(generation);
    if (current === undefined) return;
    const { socket } = current;
    this.#forget(current);
    socket.removeAllListeners();
    socket.on('error', () => undefined);
    socket.terminate();
  }

  stop(): void {
    for (const generation of this.#open.keys()) this.destroy(generation);
  }

  #forget(current: TrackedSocket): void {
    this.#open.delete(current.generation);
    for (const request of current.requests) request.abort();
  }

  #measure(current: TrackedSocket): void {
    if (this.#open.get(current.generation) !== current) return;
    const { socket } = current;
    if (socket.bufferedAmount > PAUSE_BYTES && !socket.isPaused) socket.pause();
    else if (socket.bufferedAmount <= BACKPRESSURE_BYTES && socket.isPaused) socket.resume();
    const hasBackpressure = socket.bufferedAmount > BACKPRESSURE_BYTES;
    if (hasBackpressure === current.hasBackpressure) return;
    current.hasBackpressure = hasBackpressure;
    queueMicrotask(() => this.emit({ kind: 'linkPressed', generation: current.generation, hasBackpressure }));
  }
}

/** Reports when a large message is arriving. `ws` emits only whole messages, so a slow line would seem silent. */
function watchArrivals(socket: WebSocket, stream: Socket, report: (isReceiving: boolean) => void): void {
  let completeAt = stream.bytesRead;
  let isReceiving = false;
  const completed = (): void => {
    completeAt = stream.bytesRead;
  };
  socket.on('ping', completed).on('pong', completed);
  socket.on('message', () => {
    completed();
    if (isReceiving) report(false);
    isReceiving = false;
  });
  stream.on('data', () => {
    if (isReceiving || stream.bytesRead - completeAt < RECEIVING_BYTES) return;
    isReceiving = true;
    report(true);
  });
}

const UNKNOWN_CHAIN = /^(?:SELF_SIGNED_CERT_IN_CHAIN|DEPTH_ZERO_SELF_SIGNED_CERT|UNABLE_TO_(?:VERIFY|GET_ISSUER)_.*)$/;

/** Describes an error for the user. It never quotes a library's message, which may hold a proxy's password. */
function causeOf(error: unknown, url: URL, route: string): string {
  if (error instanceof ConfigError || error instanceof InvalidProxy) return error.message;
  const code =
    error instanceof Error && 'code' in error ? String(error.code) : error instanceof Error ? error.name : 'error';
  const where = route === 'direct' ? url.host : `${url.host} through ${route}`;
  if (UNKNOWN_CHAIN.test(code)) {
    return `the certificate of ${url.host} is not signed by a trusted CA (${code}): for a private CA or TLS interception, give its root with --ca-file`;
  }
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `the certificate of ${url.host} is not valid now (${code}): check the clock`;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `the certificate of ${url.host} is for another name`;
  if (error instanceof Error && /subprotocol/i.test(error.message)) return `${url.host} does not speak our protocol`;
  return `cannot reach ${where} (${code})`;
}

function refusalOf(status: number, route: string): string {
  if (status === 426) return `a proxy does not pass WebSockets (HTTP 426); ${UPGRADE_FIX}`;
  if (status === 407) return `the ${route} wants other credentials (407): check HTTPS_PROXY`;
  return `the upgrade was refused with HTTP ${status}${route === 'direct' ? '' : ` through ${route}`}`;
}

function retryAfterOf(headers: IncomingHttpHeaders): number {
  const seconds = Number(headers['retry-after']);
  return Number.isFinite(seconds) && seconds > 0 ? Math.min(seconds, 3_600) : 0;
}
