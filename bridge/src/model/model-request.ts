/**
 * Makes an HTTP request to the model server. Each request has its own connection, because closing it is how the server
 * learns of a cancel. No proxy is used, and no redirect is followed.
 */
import { lookup } from 'node:dns';
import * as http from 'node:http';
import * as https from 'node:https';
import { DIAL_OPTIONS } from '@reelhost/daemon/net/network-limits';
import { USER_AGENT } from '@reelhost/daemon/user-agent';
import { ConfigError } from '../config-error.js';
import { rejectsKey } from '../core/model-server.js';
import { loopbackOnly, type ModelTarget } from './model-target.js';

const CONNECT_MS = 5_000;

/** An error whose message quotes nothing from the server, and so may be logged and sent. */
export class ModelError extends Error {}

export class KeyError extends ModelError {}

export type ModelRequest = { readonly path: string; readonly body: string | null; readonly isStream: boolean };

/**
 * Sends a request to the model server, and resolves once the response's headers have arrived. Rejects on a redirect, an
 * invalid status or a compressed response.
 * @throws an error that {@link reasonOf} can describe
 */
export function requestModel(
  target: ModelTarget,
  { path, body, isStream }: ModelRequest,
  signal: AbortSignal,
): Promise<http.IncomingMessage> {
  return new Promise((resolve, reject) => {
    const key = target.apiKey();
    const client = target.base.startsWith('https:') ? https : http;
    const request = client.request(target.base + path, {
      ...DIAL_OPTIONS,
      method: body === null ? 'GET' : 'POST',
      headers: {
        ...USER_AGENT,
        accept: isStream ? 'text/event-stream' : 'application/json',
        'accept-encoding': 'identity',
        ...(body !== null && { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }),
        ...(key !== null && { authorization: `Bearer ${key}` }),
      },
      // Use a new agent, because Node's global one may take a proxy from the environment.
      agent: new client.Agent(),
      lookup: target.allowsRemote ? lookup : loopbackOnly(lookup),
      signal,
    });
    const late = setTimeout(() => request.destroy(new ModelError('it accepts no connection')), CONNECT_MS);
    request.once('socket', (socket) => socket.once('connect', () => clearTimeout(late)));
    request.on('error', reject);
    request.once('close', () => {
      clearTimeout(late);
      reject(new ModelError('it closed the connection'));
    });
    request.once('response', (response) => {
      const fault = faultOf(response);
      if (fault === null) return resolve(response);
      reject(new ModelError(fault));
      request.destroy();
    });
    request.end(body ?? undefined);
  });
}

function faultOf({ statusCode = 0, headers }: http.IncomingMessage): string | null {
  if (statusCode >= 300 && statusCode < 400) return `it redirects (HTTP ${statusCode}), which is not followed`;
  if (statusCode < 200 || statusCode > 599) return `it answers with the invalid status ${statusCode}`;
  return (headers['content-encoding'] ?? 'identity') === 'identity' ? null : 'it sends a compressed response';
}

/** @throws KeyError if the server has rejected the request for a wrong or missing API key */
export function refuseKey({ statusCode = 0 }: http.IncomingMessage): void {
  if (rejectsKey(statusCode)) throw new KeyError(`it wants a valid API key (HTTP ${statusCode})`);
}

/** Describes why a request failed. It uses only the code of a library's error, whose message may quote the response. */
export function reasonOf(error: unknown): string {
  if (error instanceof ModelError || error instanceof ConfigError) return error.message;
  const { code = 'error' } = error as NodeJS.ErrnoException;
  return code === 'ECONNREFUSED' ? 'nothing listens at its address' : `the connection to it failed (${code})`;
}
