/**
 * Chooses the proxy of a TLS connection (https, wss) from the usual environment variables. Plain connections never use
 * one. The lower-case name wins over the upper-case one, as in curl.
 */
import { holds, parseRange } from './address-range.js';

export type ProxyVariables = Readonly<Record<string, string | undefined>>;

/** Returns the host of an http, https, ws or wss URL, without IPv6 brackets, its port, and the proxy to use, if any. */
export function routeTo(
  url: URL,
  variables: ProxyVariables,
): { host: string; port: number; proxy: string | undefined } {
  const isTls = url.protocol === 'https:' || url.protocol === 'wss:';
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const port = Number(url.port || (isTls ? 443 : 80));
  return { host, port, proxy: isTls ? proxyFor(host, port, variables) : undefined };
}

/**
 * The proxy's URL for an https host, or undefined for a direct connection. `host` has no brackets, `port` is a number.
 */
export function proxyFor(host: string, port: number, variables: ProxyVariables): string | undefined {
  const proxy = first(variables, 'https_proxy', 'HTTPS_PROXY') ?? first(variables, 'all_proxy', 'ALL_PROXY');
  if (proxy === undefined) return undefined;
  const exceptions = first(variables, 'no_proxy', 'NO_PROXY') ?? '';
  if (isException(host.toLowerCase(), port, exceptions)) return undefined;
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(proxy) ? proxy : `http://${proxy}`;
}

/**
 * Whether the NO_PROXY `list` exempts this host and port from the proxy. Its entries are separated by commas or spaces:
 * `*`, `host`, `.domain`, `*.domain`, `host:port`, `[v6]:port` or an address range.
 */
function isException(host: string, port: number, list: string): boolean {
  const address = parseRange(host);
  for (const raw of list.toLowerCase().split(/[\s,]+/)) {
    if (raw === '') continue;
    if (raw === '*') return true;
    const { name, port: wanted } = splitPort(raw);
    if (wanted !== undefined && wanted !== port) continue;
    const bare = name.replace(/^\*?\./, '');
    const range = parseRange(name);
    if (host === bare || host.endsWith(`.${bare}`) || (range && address && holds(range, address))) return true;
  }
  return false;
}

function splitPort(entry: string): { name: string; port?: number } {
  const bracket = /^\[([^\]]+)\](?::(\d+))?$/.exec(entry);
  if (bracket) return { name: bracket[1] ?? '', ...(bracket[2] ? { port: Number(bracket[2]) } : {}) };
  const plain = /^([^:]+):(\d+)$/.exec(entry);
  return plain ? { name: plain[1] ?? '', port: Number(plain[2]) } : { name: entry };
}

function first(variables: ProxyVariables, ...names: string[]): string | undefined {
  for (const name of names) {
    const value = variables[name]?.trim();
    if (value) return value;
  }
  return undefined;
}
