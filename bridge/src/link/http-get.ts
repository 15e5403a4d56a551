/** Makes a small HTTP GET to the WebSocket's server. The request has no credential, and follows no redirect. */

import { once } from 'node:events';
import { get as getHttp, type IncomingMessage } from 'node:http';
import { get as getHttps } from 'node:https';
import { InvalidProxy, TunnelRefused } from '@reelhost/daemon/net/tunnel';
import { USER_AGENT } from '@reelhost/daemon/user-agent';
import type { HttpReply } from '../core/link.js';
import { type RouteOptions, routeOf } from './route.js';

const MAX_BODY_BYTES = 65_536;

/**
 * Fetches `path`, which is relative to the WebSocket's URL. The request has no timeout apart from `signal`. A failure
 * is returned in the reply, so the promise never rejects.
 */
export async function httpGet(server: RouteOptions, path: string, signal: AbortSignal): Promise<HttpReply> {
  try {
    const url = new URL(path, server.url.href.replace(/^ws/, 'http'));
    const get = url.protocol === 'https:' ? getHttps : getHttp;
    const request = get(url, { agent: false, ...routeOf(server, signal).options, headers: USER_AGENT, signal });
    // Prevent an unhandled `error` event. Once the response has begun, its stream reports the same error.
    request.on('error', () => undefined);
    const [response] = (await once(request, 'response', { signal })) as [IncomingMessage];
    return await read(response);
  } catch (error) {
    if (error instanceof TunnelRefused) return { ok: false, problem: `HTTP ${error.status}` };
    if (error instanceof InvalidProxy) return { ok: false, problem: error.message };
    // Report only the code, because the message of a library's error may hold a proxy's password.
    const code = (error as NodeJS.ErrnoException).code ?? 'error';
    return { ok: false, problem: signal.aborted ? 'no answer in time' : code };
  }
}

async function read(response: IncomingMessage): Promise<HttpReply> {
  if (response.statusCode !== 200) {
    response.destroy();
    return { ok: false, problem: `HTTP ${response.statusCode}` };
  }
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > MAX_BODY_BYTES) return { ok: false, problem: `an answer of more than ${MAX_BODY_BYTES} bytes` };
    chunks.push(chunk);
  }
  return { ok: true, data: Buffer.concat(chunks) };
}
