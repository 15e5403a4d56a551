/** Sends the engine client's requests, using the environment's proxy and the CA of `withCa`. */
import { send as sendAs } from '@reelhost/daemon/net/http-client';
import { KnownStores } from '@reelhost/daemon/net/network-limits';
import { USER_AGENT } from '../user-agent.js';

export { withCa } from '@reelhost/daemon/net/http-client';

/**
 * The servers that have answered this process. A transfer treats a connection error at one of them as an outage. The
 * gateway's answers count too, because it usually serves the store as well.
 */
export const knownStores = new KnownStores();

/** `fetch`, for a body that is text or a stream. Inside `withCa` and through a proxy it follows no redirect. */
export async function send(url: string, init: RequestInit): Promise<Response> {
  const response = await sendAs(url, init, USER_AGENT);
  knownStores.add(new URL(url));
  return response;
}
