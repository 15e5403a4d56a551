/** Chooses the proxy and the trusted CAs for a server. The WebSocket and plain HTTP requests take the same route. */
import type { RequestOptions } from 'node:https';
import { DIAL_OPTIONS } from '@reelhost/daemon/net/network-limits';
import { type ProxyVariables, routeTo } from '@reelhost/daemon/net/proxy-choice';
import { parseProxy, TunnelAgent } from '@reelhost/daemon/net/tunnel';
import { USER_AGENT } from '@reelhost/daemon/user-agent';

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
 * @throws InvalidProxy
 */
export function routeOf({ url, ca, environment }: RouteOptions, signal?: AbortSignal): Route {
  const shared = { ...DIAL_OPTIONS, ...(ca !== undefined && { ca: [...ca] }) };
  const { proxy } = routeTo(url, environment);
  if (proxy === undefined) return { name: 'direct', options: shared };
  const { protocol, hostname, port } = parseProxy(proxy).url;
  const agent = new TunnelAgent(proxy, shared, { userAgent: USER_AGENT['user-agent'], signal });
  return {
    name: `proxy ${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`,
    options: { agent },
  };
}
