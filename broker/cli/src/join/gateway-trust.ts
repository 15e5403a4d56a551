/** Decides whether a host may dial the gateway that a platform's answer names. */
import { isIP } from 'node:net';
import { isLoopback } from '@reelhost/daemon/net/loopback';

/** A `foreign` gateway needs the owner's consent. `why` completes the sentence "the platform names …". */
export type GatewayTrust =
  | { readonly kind: 'own' | 'foreign'; readonly url: URL }
  | { readonly kind: 'unusable'; readonly why: string };

/** Matches a WebSocket URL of printable ASCII without a backslash, which URL parsers read differently. */
const PLAIN_URL = /^wss?:\/\/[!-[\]-~]{1,2000}$/i;

/**
 * Classifies the gateway that a platform names. It is `own` if it has the platform's host name or a subdomain of it, or
 * if both are on loopback. A sibling domain is `foreign`, because under a shared parent such as `co.uk` or
 * `duckdns.org` it has another owner.
 */
export function trustOf(platform: URL, gatewayUrl: string): GatewayTrust {
  if (gatewayUrl === '') return { kind: 'unusable', why: 'no gateway' };
  const url = PLAIN_URL.test(gatewayUrl) && URL.canParse(gatewayUrl) ? new URL(gatewayUrl) : undefined;
  if (url === undefined || url.username + url.password !== '') {
    return { kind: 'unusable', why: 'a gateway without a valid wss:// address' };
  }
  const isLocal = isLoopback(platform.hostname) && isLoopback(url.hostname);
  // Refuse ws:// unless platform and gateway are both on loopback, so that a remote platform cannot name a local port.
  if (url.protocol === 'ws:' && !isLocal) return { kind: 'unusable', why: `the unencrypted gateway ${url.origin}` };
  const [domain, name] = [hostNameOf(platform), hostNameOf(url)];
  const isBelow = isIP(domain) === 0 && domain.includes('.') && name.endsWith(`.${domain}`);
  return { kind: isLocal || name === domain || isBelow ? 'own' : 'foreign', url };
}

/** Whether a host name, with or without a port, or a URL names this gateway. */
export function namesGateway(text: string, gateway: URL): boolean {
  const address = text.includes('://') ? text : `wss://${text}`;
  return URL.canParse(address) && hostNameOf(new URL(address)) === hostNameOf(gateway);
}

function hostNameOf({ hostname }: URL): string {
  return hostname.replace(/\.$/, '');
}
