/** Sends the gateway's own HTTP requests, to replicas and buckets. */
import { Agent } from 'node:https';
import { createSecureContext, type TLSSocket } from 'node:tls';
import { trusting } from '@reelhost/daemon/extra-ca';
import { USER_AGENT } from '@reelhost/daemon/internal';
import { type RoutedInit, sendDirectly, send as sendRouted } from '@reelhost/daemon/internal/http-client';

/**
 * These limits match those of `fetch`. Without them, an op would wait for minutes for a replica whose machine is gone.
 */
const CONNECT_WITHIN_MS = 10_000;
const KEEP_IDLE_MS = 4_000;
const TCP_KEEPALIVE_MS = 60_000;

/** Connects to replicas, and trusts `ca` besides the usual roots. `fetch` accepts a CA only when the process starts. */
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

/** Sends a request to a bucket, by the same route as the engine client's transfers. */
export function sendToStore(url: URL, init: RoutedInit): Promise<Response> {
  return sendRouted(url.href, init, USER_AGENT['user-agent']);
}
