/** Defines the options of `startGateway`. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import type { WebSocket } from 'ws';
import type { Clock } from './clock.js';
import type { GatewayLimits } from './core/limits.js';
import type { FileStore } from './files/index.js';
import type { Channel } from './runners/channel.js';
import type { Database } from './store/database.js';

/** Handles the requests below one path prefix. It must authenticate them itself. */
export type Mount = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

/** All options but the database have defaults. */
export interface GatewayOptions {
  /** The gateway closes this database when it stops. */
  readonly database: Database;
  /** Address to listen on, default 127.0.0.1. */
  readonly host?: string;
  /**
   * A private folder. It holds a Unix socket through which requests need no token, and the file of clock readings that
   * stops a jump of the system clock from removing old jobs early.
   */
  readonly ownerFolder?: string;
  /** Default 0: any free port. */
  readonly port?: number;
  /**
   * The certificate and key in PEM format, with which the gateway serves wss and https. `ownCa` is an extra CA
   * certificate that its calls to other gateways trust.
   */
  readonly tls?: { readonly cert: string; readonly key: string; readonly ownCa?: string };
  /** The bearer token of the internal API. Without it, that API replies 503. */
  readonly internalToken?: string;
  /** The token for logging in to the dashboard. Without it, the gateway serves no dashboard. */
  readonly pageToken?: string;
  /**
   * The credentials of pool workers, one per line, or a function that is called regularly to read them. Without a
   * credential, all pool workers are refused.
   */
  readonly poolCredential?: string | (() => string);
  /** Further names under which runners may dial the gateway. */
  readonly publicHosts?: readonly string[];
  /** The URL at which other computers reach the gateway. By default it is built from the first of `publicHosts`. */
  readonly publicUrl?: string;
  /** The addresses or ranges of the proxies whose `X-Forwarded-For` header is trusted. */
  readonly trustedProxies?: readonly string[];
  /**
   * The name of this gateway among those that share the database, by default a random one. It must be new at each
   * start, unless the database has only one gateway.
   */
  readonly instance?: string;
  /** Where other gateways reach this one: `http://10.0.0.7:8787`. Default: where it listens. */
  readonly address?: string;
  /** The store for the files that engines exchange with runners. Without it the gateway has no routes for files. */
  readonly files?: FileStore & { readonly handle?: (request: IncomingMessage, response: ServerResponse) => boolean };
  readonly limits?: Partial<GatewayLimits>;
  readonly clock?: Clock;
  readonly log?: EventLog;
  /** Further request handlers, by the first segment of their path: `{ files: … }` answers `/files/…`. */
  readonly mounts?: Readonly<Record<string, Mount>>;
  /** Creates the channel for a runner's socket, so that a program can intercept the traffic. */
  readonly channel?: (socket: WebSocket, dialledHost: string) => Channel;
  /** Runs between the check of a hello and its welcome. */
  readonly beforeWelcome?: () => Promise<void>;
}
