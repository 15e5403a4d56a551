/**
 * Sends the HTTP requests of the engine client and the requests to storage buckets. It works like `fetch`, but uses the
 * environment's proxy for HTTPS, and can trust a private certificate authority (CA) for selected requests.
 * Node's `fetch` can trust an extra CA only for the whole process, and only if it is set at startup.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import { type IncomingMessage, request as plainRequest } from 'node:http';
import { Agent, request } from 'node:https';
import type { Socket } from 'node:net';
import { pipeline, Readable } from 'node:stream';
import tls from 'node:tls';
import { readCaFile, trusting as trustingAlso } from './extra-ca.js';
import { DIAL_OPTIONS } from './network-limits.js';
import { ProxyRoutes } from './proxy-routes.js';

export interface RoutedInit extends RequestInit {
  /**
   * A timeout that replaces `signal`. It starts only after the choice between the proxy and a direct connection, so
   * that an unresponsive proxy does not use it up.
   */
  readonly timeoutMs?: number;
}

type PlainInit = RequestInit & { readonly headers: Record<string, string> };

interface Agents {
  readonly direct: Agent;
  readonly proxies: ProxyRoutes;
}

/** How long a connection may be silent, as in `fetch`. */
const SILENCE_MS = 300_000;
const agents = new AsyncLocalStorage<() => Agents>();
const defaultProxies = new ProxyRoutes();
const slowOrigins = new Set<string>();

subscribe('undici:client:connected', repeatMissedClose);

/**
 * Emits `close` again for a socket that has closed too early. The `fetch` of Node 20 never settles if its first
 * connection closes while the HTTP parser still loads, because nothing listens for `close` yet.
 */
function repeatMissedClose(message: unknown): void {
  const { socket } = message as { readonly socket: Socket };
  if (!socket.destroyed) return;
  const timer = setTimeout(() => socket.emit('close', false), 1);
  socket.once('close', () => clearTimeout(timer));
}

/**
 * Runs `work` so that its engine clients also trust the PEM certificates `ca`, for the gateway and its store. Create
 * the engine client inside `work`.
 */
export function withCa<T>(ca: string | undefined, work: () => Promise<T>): Promise<T> {
  if (ca === undefined) return work();
  const trusting = agentsFor(ca);
  return agents.run(() => trusting, work).finally(() => trusting.direct.destroy());
}

/** Like {@link withCa}, but rereads the certificates from `path` for each request. @throws what `readCaFile` throws */
export function withCaFile<T>(path: string | undefined, work: () => Promise<T>): Promise<T> {
  if (path === undefined) return work();
  let ca = readCaFile(path);
  let trusting = agentsFor(ca);
  const current = (): Agents => {
    try {
      const latest = readCaFile(path);
      if (latest !== ca) [ca, trusting] = [latest, agentsFor(latest)];
    } catch {
      // Keep the previous certificates, because the file may be in the middle of a replacement.
    }
    return trusting;
  };
  return agents.run(current, work).finally(() => trusting.direct.destroy());
}

function agentsFor(ca: string): Agents {
  const secureContext = tls.createSecureContext(trustingAlso(ca));
  return { direct: new Agent({ keepAlive: true, secureContext }), proxies: new ProxyRoutes(secureContext) };
}

/**
 * Like `fetch`, for a body that is text or a stream. It follows no redirect when it bypasses Node's `fetch`, as it does
 * for a proxy or a private CA.
 */
export function send(url: string, { timeoutMs, ...init }: RoutedInit, userAgent: string): Promise<Response> {
  const sendThrough = (agent: Agent | undefined): Promise<Response> =>
    sendBy(agent, url, timeoutMs === undefined ? init : { ...init, signal: AbortSignal.timeout(timeoutMs) }, userAgent);
  if (!url.startsWith('https:')) return sendThrough(undefined);
  const { direct, proxies = defaultProxies } = agents.getStore()?.() ?? {};
  return proxies.send(new URL(url), userAgent, (agent) => sendThrough(agent ?? direct));
}

/**
 * Like `fetch`, for a server that is never behind a proxy. Unlike the `fetch` of Node 20, it always settles (see
 * {@link repeatMissedClose}). `agent` applies only to HTTPS.
 */
export function sendDirectly(url: string, init: RequestInit, userAgent: string, agent?: Agent): Promise<Response> {
  return sendBy(url.startsWith('https:') ? agent : undefined, url, init, userAgent);
}

function sendBy(agent: Agent | undefined, url: string, init: RequestInit, userAgent: string): Promise<Response> {
  const headers = { 'user-agent': userAgent, ...Object.fromEntries(new Headers(init.headers)) };
  const sent = agent === undefined ? fetchOrDial(url, { ...init, headers }) : dial(agent, url, { ...init, headers });
  return sent.catch((error: unknown) => {
    // When all addresses of a host name fail, Node's error has no message. Build one from the error of each address.
    const all = failedAddressesOf(error);
    if (all?.message === '') all.message = all.errors.map(({ message }: Error) => message).join(', ');
    throw error;
  });
}

/**
 * Tries `fetch` first, because a program may have configured it. But `fetch` takes no {@link DIAL_OPTIONS}, and may
 * give up on a slow connection too early. After such a timeout, requests to that origin use `dial` until one fails.
 */
async function fetchOrDial(url: string, init: PlainInit): Promise<Response> {
  const { origin } = new URL(url);
  if (!slowOrigins.has(origin)) {
    try {
      return await fetch(url, init);
    } catch (error) {
      if (!failedAddressesOf(error)?.errors.some(({ code }) => code === 'ETIMEDOUT')) throw error;
      slowOrigins.add(origin);
      // Nothing was sent, but a stream cannot be read again here, so the caller must retry.
      if (init.body instanceof ReadableStream) throw error;
    }
  }
  return dial(undefined, url, init).catch((error: unknown) => {
    slowOrigins.delete(origin);
    throw error;
  });
}

/** Finds, in `error` or its causes, Node's report that no address of a host name could be reached. */
function failedAddressesOf(error: unknown): AggregateError | undefined {
  if (error instanceof AggregateError) return error;
  return error instanceof Error ? failedAddressesOf(error.cause) : undefined;
}

function dial(agent: Agent | undefined, url: string, { method, headers, body, signal }: PlainInit): Promise<Response> {
  if (typeof body === 'string') headers['content-length'] = String(Buffer.byteLength(body));
  const options = { ...DIAL_OPTIONS, agent, method, headers, signal: signal ?? undefined, timeout: SILENCE_MS };
  return new Promise<IncomingMessage>((resolve, reject) => {
    const call = (url.startsWith('https:') ? request : plainRequest)(url, options, resolve);
    call.on('error', reject).on('timeout', () => call.destroy(new Error('it does not answer')));
    if (body instanceof ReadableStream) pipeline(Readable.from(body), call, () => undefined);
    else call.end(body);
  }).then((answer) => responseOf(url, method, answer));
}

function responseOf(url: string, method: string | undefined, answer: IncomingMessage): Response {
  const { statusCode: status = 500 } = answer;
  const headers = Object.entries(answer.headers).map(([name, value]): [string, string] => [name, String(value)]);
  const isEmpty = method === 'HEAD' || [204, 205, 304].includes(status);
  if (isEmpty) answer.resume();
  const response = new Response(isEmpty ? null : ReadableStream.from<Uint8Array>(answer), { status, headers });
  return Object.defineProperty(response, 'url', { value: url });
}
