/** The engine client's requests, which follow the proxy of the environment and the CA of `withCa`. */
import { send as sendAs } from '@reelhost/daemon/internal/http-client';
import { USER_AGENT } from './user-agent.js';

export { withCa } from '@reelhost/daemon/internal/http-client';

/** `fetch`, for a body that is text or a stream. Inside `withCa` and through a proxy it follows no redirect. */
export function send(url: string, init: RequestInit): Promise<Response> {
  return sendAs(url, init, USER_AGENT);
}
