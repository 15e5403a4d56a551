/** Opens a tunnel through an HTTP proxy, and turns a refusal into the error of a transfer. */
import type { RequestOptions } from 'node:https';
import type { Duplex } from 'node:stream';
import { openTunnel as connect, TunnelRefused } from '@reelhost/daemon/net/proxy-choice';
import { USER_AGENT } from '@reelhost/daemon/user-agent';
import { TransferError } from './transfer-error.js';

/** Asks `proxy` for a connection to `host`:`port`. @throws TransferError with the detail `proxy` when it refuses. */
export function openTunnel(proxy: URL, host: string, port: number, tls: RequestOptions): Promise<Duplex> {
  return connect(proxy, host, port, tls, { userAgent: USER_AGENT['user-agent'] }).catch((error: unknown) => {
    if (!(error instanceof TunnelRefused)) throw error;
    throw new TransferError('failed', error.message, {
      again: error.status >= 500,
      retryable: true,
      detail: 'proxy',
      cause: error,
    });
  });
}
