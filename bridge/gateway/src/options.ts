/** What a gateway is started with. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { EventLog } from '@reelhost/daemon/bounded-log';
import type { WebSocket } from 'ws';
import type { Clock } from './clock.js';
import type { GatewayLimits } from './core/limits.js';
import type { FileStore } from './files/index.js';
import type { Channel } from './runners/channel.js';
import type { Database } from './store/database.js';

/** Answers requests below a path of its own. It checks who asks. */
export type Mount = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

/** All options but the database have defaults. */
export interface GatewayOptions {
  /** The gateway closes it at its end. */
  readonly database: Database;
  /** Address to listen on, default 127.0.0.1. */
  readonly host?: string;
  /** A private folder for the history's retention clock, and for a socket through which requests need no token. */
  readonly ownerFolder?: string;
  /** Default 0: any free port. */
  readonly port?: number;
  /** PEM texts. With them the gateway speaks wss and https. Calls to other gateways also trust `ownCa`. */
  readonly tls?: { readonly cert: string; readonly key: string; readonly ownCa?: string };
  /** The bearer token of the engine's API. Without one it replies 503. */
  readonly internalToken?: string;
  /** Opens the page of the fleet. Without one the gateway has no page. */
  readonly pageToken?: string;
  /** Credentials of pool workers, one a line, or where to read them again and again. Without one no worker is let in. */
  readonly poolCredential?: string | (() => string);
  /** Further names under which runners may dial the gateway. */
  readonly publicHosts?: readonly string[];
  /** The gateway as other computers reach it, if not under its first public name. */
  readonly publicUrl?: string;
  /** Addresses of proxies before the gateway that tell who sends a request. */
  readonly trustedProxies?: readonly string[];
  /** Names this gateway among those that share the database. Must differ at each start unless one runs alone. */
  readonly instance?: string;
  /** Where other gateways reach this one: `http://10.0.0.7:8787`. Default: where it listens. */
  readonly address?: string;
  /** Where files travel between engines and runners. Without it the gateway has no routes for files. */
  readonly files?: FileStore & { readonly handle?: (request: IncomingMessage, response: ServerResponse) => boolean };
  readonly limits?: Partial<GatewayLimits>;
  readonly clock?: Clock;
  readonly log?: EventLog;
  /** Further parts of the server, by the first part of their path: `{ files: … }` answers `/files/…`. */
  readonly mounts?: Readonly<Record<string, Mount>>;
  /** Puts something between the gateway and the sockets of its runners. */
  readonly channel?: (socket: WebSocket, dialledHost: string) => Channel;
  /** Runs between the check of a hello and its welcome. */
  readonly beforeWelcome?: () => Promise<void>;
}
