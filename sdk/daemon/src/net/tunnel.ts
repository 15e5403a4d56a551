/**
 * Connects through an HTTP proxy, for every TLS client. The operator chose the proxy, so its address need not be public,
 * unlike that of a store (store-rule.ts).
 */
import http from 'node:http';
import https from 'node:https';
import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { DIAL_OPTIONS } from './network-limits.js';

/** How long the proxy may take to connect. */
const TUNNEL_TIMEOUT_MS = 60_000;

export interface TunnelOptions {
  readonly userAgent: string;
  /** Aborts the connection to the proxy, even one that has not answered yet. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * An HTTPS agent that connects through a proxy's tunnel. Node keeps its connections alive and reuses them as usual. A
 * request fails with {@link TunnelRefused} if the proxy refuses it. The agent's `tls` options apply to the proxy too.
 */
export class TunnelAgent extends https.Agent {
  constructor(
    private readonly proxy: string,
    private readonly tls: https.AgentOptions,
    private readonly tunnel: TunnelOptions,
  ) {
    super(tls);
  }

  override createConnection(
    options: https.RequestOptions,
    created?: (error: Error | null, stream: Duplex) => void,
  ): undefined {
    this.connect(options).then(
      (socket) => created?.(null, socket),
      (error: Error) => created?.(error, undefined as unknown as Duplex),
    );
  }

  /** Opens the tunnel, and begins the TLS handshake with the server. */
  protected async connect(options: https.RequestOptions, signal = this.tunnel.signal): Promise<Duplex> {
    const [host, port] = [String(options.host), Number(options.port)];
    const socket = await openTunnel(parseProxy(this.proxy), host, port, this.tls, { ...this.tunnel, signal });
    return this.startTls({ ...options, socket } as https.RequestOptions);
  }

  protected startTls(options: https.RequestOptions): Duplex {
    return super.createConnection(options) as Duplex;
  }
}

/** Returns a proxy's URL, and its decoded `name:password`. @throws InvalidProxy */
export function parseProxy(text: string): { url: URL; user: string } {
  try {
    const url = new URL(text);
    const user = [url.username, url.password].map(decodeURIComponent).join(':');
    // In `user:12#34@proxy`, the user name parses as the host, and the start of the password as its port.
    if (!`${url.pathname}${url.search}${url.hash}`.includes('@')) return { url, user };
  } catch {
    // The error of `URL` holds the password, so it must not become the cause.
  }
  throw new InvalidProxy();
}

/** Asks `proxy` for a connection to `host`:`port`. @throws TunnelRefused, and the socket's errors */
function openTunnel(
  { url: proxy, user }: ReturnType<typeof parseProxy>,
  host: string,
  port: number,
  tls: https.RequestOptions,
  { userAgent, signal }: TunnelOptions,
): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    const path = `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
    const headers = {
      host: path,
      'user-agent': userAgent,
      ...(user === ':' ? {} : { 'proxy-authorization': `Basic ${Buffer.from(user).toString('base64')}` }),
    };
    const { protocol, hostname, port: proxyPort } = proxy;
    const at = { ...DIAL_OPTIONS, host: hostname.replace(/^\[|\]$/g, ''), port: proxyPort };
    // The certificate of an https proxy must fit the name or address in the proxy's URL. Node would otherwise take the
    // name from the Host header, and check that certificate against the server's name.
    const servername = isIP(at.host) === 0 ? at.host : '';
    const [start, own] = protocol === 'https:' ? [https.request, { ...tls, servername }] : [http.request, {}];
    const sent = start({ ...own, ...at, method: 'CONNECT', path, headers, agent: false, signal });
    const refuse = ({ statusCode = 0, headers }: http.IncomingMessage, socket?: Duplex): void => {
      socket?.destroy();
      sent.destroy();
      reject(new TunnelRefused(statusCode, headers));
    };
    sent.on('connect', (answer, socket, head) => {
      if (answer.statusCode !== 200) return refuse(answer, socket);
      if (head.length > 0) socket.unshift(head);
      resolve(socket);
    });
    sent.on('response', refuse);
    sent.on('error', reject);
    sent.setTimeout(TUNNEL_TIMEOUT_MS, () => {
      sent.destroy(Object.assign(new Error('the proxy did not answer'), { code: 'ETIMEDOUT' }));
    });
    sent.end();
  });
}

/** The proxy's URL cannot be parsed. The message never quotes it. */
export class InvalidProxy extends Error {
  constructor() {
    super('HTTPS_PROXY or ALL_PROXY is not a valid URL; escape its password: write # as %23, % as %25, and so on');
  }
}

export class TunnelRefused extends Error {
  constructor(
    readonly status: number,
    readonly headers: http.IncomingHttpHeaders = {},
  ) {
    const why = status === 407 ? 'it wants a user name and password' : 'see its log';
    super(`the proxy refused the connection (${status}): ${why}; check HTTPS_PROXY and NO_PROXY`);
  }
}
