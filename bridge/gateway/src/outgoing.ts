/** The gateway's own HTTP requests. */
import { USER_AGENT } from '@reelhost/daemon/internal';
import { type RoutedInit, sendDirectly, send as sendRouted } from '@reelhost/daemon/internal/http-client';

/** For another replica, which no proxy should see. */
export function send(url: string | URL, init: RequestInit): Promise<Response> {
  return sendDirectly(String(url), init, USER_AGENT['user-agent']);
}

/** For a bucket. It takes the same route as the engine client's transfers. */
export function sendToStore(url: URL, init: RoutedInit): Promise<Response> {
  return sendRouted(url.href, init, USER_AGENT['user-agent']);
}
