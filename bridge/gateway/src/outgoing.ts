/** The gateway's own HTTP requests. The engine client shares no package with it, and has the same guard in trust.ts. */
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { USER_AGENT } from '@reelhost/daemon/internal';

subscribe('undici:client:connected', repeatMissedClose);

/** `fetch` that always settles. */
export function send(url: string | URL, init: RequestInit): Promise<Response> {
  return fetch(url, { ...init, headers: { ...USER_AGENT, ...Object.fromEntries(new Headers(init.headers)) } });
}

/**
 * The `fetch` of Node 20 never settles if its first connection closes while the HTTP parser still loads: nobody
 * listens for `close` yet. So the event is sent again.
 */
function repeatMissedClose(message: unknown): void {
  const { socket } = message as { readonly socket: Socket };
  if (!socket.destroyed) return;
  const timer = setTimeout(() => socket.emit('close', false), 1);
  socket.once('close', () => clearTimeout(timer));
}
