/** Connects through an HTTP proxy. The operator chose the proxy, so the network rule does not judge its address. */
import http from 'node:http';
import https from 'node:https';
import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { USER_AGENT } from '@reelhost/daemon/internal';
import { TransferError } from './transfer-error.js';

/** How long the proxy may take to connect. */
const TUNNEL_TIMEOUT_MS = 60_000;

/** Asks `proxy` for a connection to `host`:`port`. @throws TransferError with the detail `proxy` when it refuses. */
export function openTunnel(proxy: URL, host: string, port: number, tls: https.RequestOptions): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    const path = `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
    const user = [proxy.username, proxy.password].map(decodeURIComponent).join(':');
    const headers = {
      host: path,
      ...USER_AGENT,
      ...(user === ':' ? {} : { 'proxy-authorization': `Basic ${Buffer.from(user).toString('base64')}` }),
    };
    const { protocol, hostname, port: proxyPort } = proxy;
    const [start, own] = protocol === 'https:' ? [https.request, tls] : [http.request, {}];
    const at = { protocol, host: hostname.replace(/^\[|\]$/g, ''), port: proxyPort };
    const sent = start({ ...own, ...at, method: 'CONNECT', path, headers, agent: false });
    const refuse = ({ statusCode = 0 }: http.IncomingMessage, socket?: Duplex): void => {
      socket?.destroy();
      sent.destroy();
      reject(refusal(statusCode));
    };
    sent.on('connect', (answer, socket, head) => {
      if (answer.statusCode !== 200) return refuse(answer, socket);
      if (head.length > 0) socket.unshift(head);
      resolve(socket);
    });
    sent.on('response', refuse);
    sent.on('error', reject);
    sent.setTimeout(TUNNEL_TIMEOUT_MS, () => {
      sent.destroy(Object.assign(new Error('the proxy did not answer'), { code: 'ETIMEDOUT' }));
    });
    sent.end();
  });
}

function refusal(status: number): TransferError {
  const why = status === 407 ? 'it wants a user name and password' : 'see its log';
  const message = `the proxy refused the connection (${status}): ${why}; check HTTPS_PROXY and NO_PROXY`;
  return new TransferError('failed', message, { again: status >= 500, retryable: true, detail: 'proxy' });
}
