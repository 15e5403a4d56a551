/**
 * Sends https requests through the proxy of the environment. A server that the proxy cannot reach, such as a gateway on
 * the LAN, is reached directly, so that it needs no entry in NO_PROXY.
 */
import { once } from 'node:events';
import { Agent, type RequestOptions } from 'node:https';
import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect, type SecureContext, type TLSSocket } from 'node:tls';
import { openTunnel, proxyFor } from './proxy-choice.js';

/** The time limit for the tunnel and its TLS handshake together. */
const CONNECT_WITHIN_MS = 10_000;

export class ProxyRoutes {
  /** The route of each origin: its agent, or the reason why the proxy is not used. */
  readonly #routes = new Map<string, Promise<Agent | Error>>();

  constructor(private readonly secureContext?: SecureContext) {}

  /** Calls `request` with the proxy's agent, or with undefined for a direct connection. */
  async send(url: URL, userAgent: string, request: (agent: Agent | undefined) => Promise<Response>): Promise<Response> {
    const [host, port] = [url.hostname.replace(/^\[|\]$/g, ''), Number(url.port || 443)];
    const proxy = proxyFor(host, port, process.env);
    if (proxy === undefined) return await request(undefined);
    const chosen =
      this.#routes.get(url.origin) ?? new TunnelAgent(proxy, host, port, this.secureContext, userAgent).probe();
    this.#routes.set(url.origin, chosen);
    const route = await chosen;
    try {
      return await request(route instanceof Error ? undefined : route);
    } catch (error) {
      const { name, cause } = error as Error;
      if (name === 'AbortError' || name === 'TimeoutError') throw error;
      // Forget the route so that the next request probes the proxy again, which may have failed or recovered since.
      this.#routes.delete(url.origin);
      if (!(route instanceof Error)) throw error;
      const { message, code } = (cause instanceof Error ? cause : error) as NodeJS.ErrnoException;
      throw Object.assign(new Error(`${message}; through the proxy: ${route.message}`), { code });
    }
  }
}

class TunnelAgent extends Agent {
  constructor(
    private readonly proxy: string,
    private readonly host: string,
    private readonly port: number,
    private readonly secureContext: SecureContext | undefined,
    private readonly userAgent: string,
  ) {
    // This timeout closes idle tunnels. A running request has a timeout of its own.
    super({ keepAlive: true, timeout: CONNECT_WITHIN_MS });
  }

  /** Resolves with this agent if the proxy leads to a server with the right certificate. */
  async probe(): Promise<this | Error> {
    try {
      (await this.#connect()).destroy();
      return this;
    } catch (error) {
      return error as Error;
    }
  }

  override createConnection(
    _options: RequestOptions,
    created?: (error: Error | null, stream: Duplex) => void,
  ): undefined {
    this.#connect().then(
      (socket) => created?.(null, socket),
      (error: Error) => created?.(error, undefined as unknown as Duplex),
    );
  }

  async #connect(): Promise<TLSSocket> {
    const { host, port, secureContext } = this;
    const deadline = new AbortController();
    const timer = setTimeout(() => deadline.abort(), CONNECT_WITHIN_MS);
    let secure: TLSSocket | undefined;
    try {
      const socket = await openTunnel(new URL(this.proxy), host, port, { secureContext } as RequestOptions, {
        userAgent: this.userAgent,
        signal: deadline.signal,
      });
      secure = connect({ socket, host, secureContext, ...(isIP(host) === 0 && { servername: host }) });
      await once(secure, 'secureConnect', { signal: deadline.signal });
      return secure;
    } catch (error) {
      secure?.destroy();
      if (!deadline.signal.aborted) throw error;
      throw Object.assign(new Error(`no connection within ${CONNECT_WITHIN_MS / 1_000} s`), { code: 'ETIMEDOUT' });
    } finally {
      clearTimeout(timer);
    }
  }
}
