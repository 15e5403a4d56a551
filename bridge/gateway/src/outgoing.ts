/** Sends the gateway's own HTTP requests, to replicas and buckets. */
import { Agent } from 'node:https';
import { createSecureContext, type TLSSocket } from 'node:tls';
import { trusting } from '@reelhost/daemon/net/extra-ca';
import { type RoutedInit, sendDirectly, send as sendRouted } from '@reelhost/daemon/net/http-client';
import { USER_AGENT } from '@reelhost/daemon/user-agent';

/**
 * The timeouts of connections to other replicas, which match those of `fetch`. Without them, a forwarded op would wait
 * for minutes if the other replica's machine is down.
 */
const CONNECT_WITHIN_MS = 10_000;
const KEEP_IDLE_MS = 4_000;
const TCP_KEEPALIVE_MS = 60_000;

/**
 * An HTTPS agent for other replicas, which trusts `ca` besides the default root certificates. `fetch` cannot do this,
 * because it accepts an extra CA only when the process starts.
 */
export class ReplicaAgent extends Agent {
  constructor(ca: string) {
    const secureContext = createSecureContext(trusting(ca));
    super({ secureContext, keepAlive: true, keepAliveMsecs: TCP_KEEPALIVE_MS, timeout: KEEP_IDLE_MS });
  }

  override createConnection(...args: Parameters<Agent['createConnection']>): TLSSocket {
    const socket = super.createConnection(...args) as TLSSocket;
    const late = setTimeout(() => socket.destroy(new Error('the connection timed out')), CONNECT_WITHIN_MS);
    for (const event of ['secureConnect', 'close']) socket.once(event, () => clearTimeout(late));
    return socket.setKeepAlive(true, TCP_KEEPALIVE_MS);
  }
}

/** Sends a request to another replica, bypassing any proxy. */
export function send(url: string | URL, init: RequestInit, agent?: ReplicaAgent): Promise<Response> {
  return sendDirectly(String(url), init, USER_AGENT['user-agent'], agent);
}

/** Sends a request to a bucket, with the same proxy rules as an engine client's file transfers. */
export function sendToStore(url: URL, init: RoutedInit): Promise<Response> {
  return sendRouted(url.href, init, USER_AGENT['user-agent']);
}
