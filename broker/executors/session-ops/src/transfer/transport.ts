/**
 * Opens connections to object stores and keeps them for the next transfer. The environment names the proxy; plain http
 * uses none.
 *
 * This file applies the network rule, which says which store addresses are allowed (`@reelhost/daemon/net/store-rule`), at
 * the moment of connecting. A literal address is validated before the request, because Node does no lookup for it. For
 * a name, all its addresses are validated, and Node connects only to those.
 */

import dns from 'node:dns';
import { errorMonitor } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { isIP, type LookupFunction, type OnReadOpts, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { trusting } from '@reelhost/daemon/net/extra-ca';
import { DIAL_OPTIONS, KnownStores } from '@reelhost/daemon/net/network-limits';
import { type ProxyVariables, routeTo } from '@reelhost/daemon/net/proxy-choice';
import {
  type Destination,
  mayAskProxy,
  mayConnect,
  mayLookUp,
  ownNetworks,
  type StoreEntry,
  type StoreRule,
} from '@reelhost/daemon/net/store-rule';
import { TunnelAgent } from '@reelhost/daemon/net/tunnel';
import { USER_AGENT } from '@reelhost/daemon/user-agent';
import { TransferError } from './transfer-error.js';

/** The connections of one executor to object stores. `close()` closes all of them, including those in use. */
export interface Transport {
  /**
   * Starts a request. The caller sends the body and reads the answer. Redirects are never followed.
   * @throws TransferError with the detail `address_not_allowed`
   */
  request(url: URL, options: http.RequestOptions): http.ClientRequest;
  /** Whether a request has failed with this error because a store that has answered before is out of reach. */
  isOutage?(error: unknown): boolean;
  /** The downloads in progress, oldest first, with the bytes that each still has to write. */
  readonly incoming: Set<{ bytes: number }>;
  close(): void;
}

/** A request fails if its connection sends and receives nothing for this long. */
export const IDLE_TIMEOUT_MS = 120_000;
const MAX_IDLE_SOCKETS = 8;
/**
 * If parsing one read from a socket takes longer than this, the connection yields to the event loop. Node would
 * otherwise do up to 32 reads in a row, and delay all other work.
 */
const MAX_TURN_MS = 2;
/** The read buffer of all connections. They can share it, because the HTTP parser copies the bytes that it keeps. */
const received = Buffer.allocUnsafeSlow(2 << 20);
/**
 * The smaller read buffer, which is the default. A connection reads into all of `received` only for a body with a
 * Content-Length. Large reads save a quarter of the CPU time, but one full of tiny HTTP chunks takes seconds to parse.
 */
const receivedWithCare = received.subarray(0, 64 << 10);
/** Connections that are receiving a body of declared length, which has no chunks. */
const bringsWholeBody = new WeakSet<Duplex>();

/** What the operator configures. */
export interface TransportOptions {
  variables?: ProxyVariables;
  /** A certificate authority in PEM, which is added to the built-in ones. */
  ca?: string;
  /** Stores that are allowed although they have no public address, or use plain http. */
  allowStores?: readonly StoreEntry[];
  /**
   * Receives `host:port` of each store whose address is not allowed. It is for the operator's log, and must never reach
   * the engine client.
   */
  onRefused?: (store: string) => void;
  /** The DNS resolver, which tests replace. */
  lookup?: typeof dns.lookup;
}

export function createTransport(options: TransportOptions = {}): Transport {
  const variables = options.variables ?? process.env;
  const lookup = options.lookup ?? dns.lookup;
  const trust = trusting(options.ca);
  const known = new KnownStores();
  const outages = new WeakSet<Error>();
  const keep = {
    ...DIAL_OPTIONS,
    keepAlive: true,
    keepAliveMsecs: 10_000,
    maxFreeSockets: MAX_IDLE_SOCKETS,
    scheduling: 'lifo' as const,
    // Cache no TLS sessions, because the store chooses the bytes of a session ticket. If its host name later resolved
    // to another service, the handshake would send those bytes to that service.
    maxCachedSessions: 0,
  };
  const plain = new PlainAgent(keep);
  const direct = new TlsAgent({ ...keep, ...trust });
  const proxied = new Map<string, http.Agent>();

  function agentOf(proxy: string): http.Agent {
    let agent = proxied.get(proxy);
    if (!agent) {
      agent = new ProxyAgent(proxy, { ...keep, ...trust }, { userAgent: USER_AGENT['user-agent'] });
      proxied.set(proxy, agent);
    }
    return agent;
  }

  function refused({ host, port }: Destination): TransferError {
    options.onRefused?.(isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`);
    // The text is always the same, so that the engine client learns nothing about this host's network.
    return new TransferError('failed', NOT_ALLOWED, { detail: 'address_not_allowed' });
  }

  /** Returns a lookup that validates every address. Node connects only to the addresses that it returns. */
  function validatingLookup(url: URL, to: Destination, rule: StoreRule): LookupFunction {
    return (name, wanted, done) => {
      lookup(name, { ...wanted, all: true }, (error, addresses) => {
        // Refuse an unknown name with the same error as a name with a private address, or the engine client could
        // discover the names on this network. A store that has answered before is an exception: its name is no secret,
        // and a router that is offline may deny that the name exists.
        if (error && (error.code !== 'ENOTFOUND' || known.isOutage(url, error))) return done(error, []);
        const [first] = addresses ?? [];
        if (!first || !addresses.every(({ address }) => mayConnect(address, to, rule))) return done(refused(to), []);
        if (wanted.all) done(null, addresses);
        else done(null, first.address, first.family);
      });
    };
  }

  return {
    incoming: new Set(),
    isOutage: (error) => error instanceof Error && outages.has(error),
    request(url, more) {
      const isPlainHttp = url.protocol === 'http:';
      const { host, port, proxy } = routeTo(url, variables);
      const to: Destination = { host, port, isPlainHttp };
      const rule: StoreRule = { allowed: options.allowStores ?? [], ownNetworks: ownNetworks() };
      const isOpen = isIP(host) ? mayConnect(host, to, rule) : (proxy ? mayAskProxy : mayLookUp)(to, rule);
      if (!isOpen) throw refused(to);
      const agent = proxy ? agentOf(proxy) : isPlainHttp ? plain : direct;
      const own = { headers: { ...USER_AGENT, ...more.headers }, agent, lookup: validatingLookup(url, to, rule) };
      const request = (isPlainHttp ? http : https).request(url, { ...more, ...own });
      const noteOutage = (error: Error): void => {
        if (known.isOutage(url, error)) outages.add(error);
      };
      request.on(errorMonitor, noteOutage);
      request.on('response', ({ headers, socket }) => {
        known.add(url);
        request.off(errorMonitor, noteOutage);
        if (headers['content-length'] === undefined) return;
        bringsWholeBody.add(socket);
        request.on('close', () => bringsWholeBody.delete(socket));
      });
      request.setTimeout(IDLE_TIMEOUT_MS, () => {
        request.destroy(Object.assign(new Error('no byte moved for too long'), { code: 'ETIMEDOUT' }));
      });
      return request;
    },
    close() {
      plain.destroy();
      direct.destroy();
      for (const agent of proxied.values()) agent.destroy();
    },
  };
}

const NOT_ALLOWED =
  'this host may not connect to that store: it has no public address, or the URL is plain http; its operator can allow it with --allow-store';

class PlainAgent extends http.Agent {
  override createConnection(options: http.ClientRequestArgs, created?: Created): Duplex | null | undefined {
    return readFairly((onread) => super.createConnection({ ...options, ...onread }, created));
  }
}

class TlsAgent extends https.Agent {
  override createConnection(options: https.RequestOptions, created?: Created): Duplex | null | undefined {
    return readFairly((onread) => super.createConnection({ ...options, ...onread }, created));
  }
}

class ProxyAgent extends TunnelAgent {
  protected override startTls(options: https.RequestOptions): Duplex {
    return readFairly((onread) => super.startTls({ ...options, ...onread })) as Duplex;
  }
}

type Created = (error: Error | null, stream: Duplex) => void;

/**
 * Opens a connection with `connect`, and makes it read into the shared buffer `received`. After a read that was slow to
 * parse, such as one full of tiny HTTP chunks, the connection yields to the event loop.
 */
function readFairly(
  connect: (options: { onread: OnReadOpts }) => Duplex | null | undefined,
): Duplex | null | undefined {
  let isResting = false;
  let isWanted = false;
  const callback = (length: number): boolean => {
    // Close an idle connection that receives data. It has no listener, so nothing else would stop the store from
    // sending.
    if (connection.listenerCount('data') === 0) {
      connection.destroy();
      return false;
    }
    const startedAt = performance.now();
    connection.emit('data', received.subarray(0, length));
    if (performance.now() - startedAt < MAX_TURN_MS) return true;
    isResting = true;
    setImmediate(() => {
      isResting = false;
      if (isWanted || !connection.isPaused()) resume();
      isWanted = false;
    });
    return false;
  };
  // `buffer` uses `opened` instead of `connection`, because Node first calls it before `connect` has returned.
  let opened: Socket | undefined;
  const buffer = (): Buffer => (opened && bringsWholeBody.has(opened) ? received : receivedWithCare);
  const connection = connect({ onread: { buffer, callback } }) as Socket;
  opened = connection;
  const resume = connection.resume.bind(connection);
  // Defer `resume` while the connection yields to the event loop, because Node's HTTP client would resume it at once.
  connection.resume = () => {
    isWanted = isResting;
    return isResting ? connection : resume();
  };
  return connection;
}

/**
 * Reads a presigned URL. Whether its address is allowed is checked later, by `request`.
 * @throws TransferError `failed` for another scheme, or a URL with credentials.
 */
export function parseObjectUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined) throw new TransferError('failed', 'the object URL is not a valid URL');
  if (url.protocol !== 'https:' && url.protocol !== 'http:') {
    throw new TransferError('failed', `an object URL must use https, not ${url.protocol}//${url.host}`);
  }
  if (url.username !== '' || url.password !== '')
    throw new TransferError('failed', 'an object URL must not contain a user name or password');
  url.hash = '';
  return url;
}
