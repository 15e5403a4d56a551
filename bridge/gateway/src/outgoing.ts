/** The gateway's own HTTP requests. */
import { Agent } from 'node:https';
import { createSecureContext, type TLSSocket } from 'node:tls';
import { trusting } from '@reelhost/daemon/extra-ca';
import { USER_AGENT } from '@reelhost/daemon/internal';
import { type RoutedInit, sendDirectly, send as sendRouted } from '@reelhost/daemon/internal/http-client';

/** The limits of `fetch`. Without them, an op would wait for minutes at a replica whose machine is gone. */
const CONNECT_WITHIN_MS = 10_000;
const KEEP_IDLE_MS = 4_000;
const TCP_KEEPALIVE_MS = 60_000;

/** Connections to replicas that trust `ca` beside the usual roots. `fetch` takes a CA only when the process starts. */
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

/** For another replica, which no proxy should see. */
export function send(url: string | URL, init: RequestInit, agent?: ReplicaAgent): Promise<Response> {
  return sendDirectly(String(url), init, USER_AGENT['user-agent'], agent);
}

/** For a bucket. It takes the same route as the engine client's transfers. */
export function sendToStore(url: URL, init: RoutedInit): Promise<Response> {
  return sendRouted(url.href, init, USER_AGENT['user-agent']);
}
