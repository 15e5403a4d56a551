/** Chooses the proxy and the trusted CAs for a server. The WebSocket and plain HTTP requests take the same route. */
import type { RequestOptions } from 'node:https';
import { DIAL_OPTIONS } from '@reelhost/daemon/net/network-limits';
import { type ProxyVariables, proxyFor, verifiedAs } from '@reelhost/daemon/net/proxy-choice';
import { USER_AGENT } from '@reelhost/daemon/user-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';

export type RouteOptions = {
  /** A `ws:` or `wss:` URL. */
  readonly url: URL;
  /** Trusted root certificates in PEM. Undefined: the default ones. */
  readonly ca: readonly string[] | undefined;
  readonly environment: ProxyVariables;
};

export type Route = {
  /** `direct`, or the proxy without its password. */
  readonly name: string;
  readonly options: Pick<RequestOptions, 'ca' | 'agent'>;
};

/**
 * Returns how to reach the server, directly or through a proxy. `signal` aborts the connection to a proxy, even one
 * that has not answered yet.
 * @throws if the proxy's URL is invalid
 */
export function routeOf({ url, ca, environment }: RouteOptions, signal?: AbortSignal): Route {
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const shared = { ...DIAL_OPTIONS, ...(ca !== undefined && { ca: [...ca] }) };
  const proxy = url.protocol === 'wss:' ? proxyFor(host, Number(url.port || 443), environment) : undefined;
  if (proxy === undefined) return { name: 'direct', options: shared };
  const { protocol, hostname, port } = new URL(proxy);
  const agent = new HttpsProxyAgent(proxy, { ...shared, headers: USER_AGENT, signal });
  return {
    name: `proxy ${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`,
    options: { ...shared, agent, ...verifiedAs(host) },
  };
}
