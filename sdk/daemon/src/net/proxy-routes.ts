/**
 * Sends https requests through the proxy of the environment. A server that the proxy cannot reach, such as a gateway on
 * the LAN, is reached directly, so that it needs no entry in NO_PROXY.
 */
import { once } from 'node:events';
import type { Agent, RequestOptions } from 'node:https';
import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { routeTo } from './proxy-choice.js';
import { TunnelAgent } from './tunnel.js';

/** The time limit for the tunnel and its TLS handshake together. */
const CONNECT_WITHIN_MS = 10_000;

export class ProxyRoutes {
  /** The route of each origin: its agent, or the reason why the proxy is not used. */
  readonly #routes = new Map<string, Promise<Agent | Error>>();

  constructor(private readonly secureContext?: SecureContext) {}

  /** Calls `request` with the proxy's agent, or with undefined for a direct connection. */
  async send(url: URL, userAgent: string, request: (agent: Agent | undefined) => Promise<Response>): Promise<Response> {
    const { host, port, proxy } = routeTo(url, process.env);
    if (proxy === undefined) return await request(undefined);
    // This timeout closes idle tunnels. A running request has a timeout of its own.
    const options = { keepAlive: true, timeout: CONNECT_WITHIN_MS, secureContext: this.secureContext };
    const chosen = this.#routes.get(url.origin) ?? new ProbingAgent(proxy, options, { userAgent }).probe(host, port);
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

class ProbingAgent extends TunnelAgent {
  /** Resolves with this agent if the proxy leads to a server with the right certificate. */
  async probe(host: string, port: number): Promise<this | Error> {
    try {
      (await this.connect({ ...this.options, host, port, servername: isIP(host) === 0 ? host : '' })).destroy();
      return this;
    } catch (error) {
      return error as Error;
    }
  }

  protected override async connect(options: RequestOptions): Promise<Duplex> {
    const deadline = new AbortController();
    const timer = setTimeout(() => deadline.abort(), CONNECT_WITHIN_MS);
    let secure: Duplex | undefined;
    try {
      secure = await super.connect(options, deadline.signal);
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
