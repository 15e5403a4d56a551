/** Opens one connection to PostgreSQL, directly or through a session pooler, and applies the gateway's settings. */
import type { Socket } from 'node:net';
import pg from 'pg';
import { namesTlsMode } from './postgres-url.js';

/** A database that does not reply for this long counts as unavailable. */
const REPLY_WITHIN_MS = 10_000;
/** Shorter than `REPLY_WITHIN_MS`, so that the server cancels a slow statement before we drop its connection. */
const STATEMENT_TIMEOUT_MS = 9_000;
const CONNECT_WITHIN_MS = 5_000;
const INT8 = 20;
/** `pg` and PgBouncer give these errors no code of their own. */
const NO_TLS = 'The server does not support SSL connections';
const POOLER_REFUSAL = /^(?:login rejected|no authentication method is found)/;

// Poolers refuse or drop start-up options, so these are set after connecting. Sequential scans are off because each
// statement has an index, and the planner would otherwise scan a small table and keep that plan as the table grows.
const SETTINGS = `SET statement_timeout = ${STATEMENT_TIMEOUT_MS}; SET enable_seqscan = off; SET jit = off;
  SET idle_in_transaction_session_timeout = ${REPLY_WITHIN_MS}`;

export interface PostgresConnection {
  readonly client: pg.Client;
  /** The stream to which the client writes, which is the TLS socket if there is one. */
  readonly socket: Socket;
}

/** One URL for each host of `postgres://user@a:5432,b:5432/name`. */
export function urlPerHost(url: string): string[] {
  // Replace the SSL modes that `pg` treats as `verify-full` with that name, because `pg` prints a warning otherwise.
  const explicit = url.includes('uselibpqcompat=true')
    ? url
    : url.replace(/([?&]sslmode=)(?:prefer|require|verify-ca)\b/, '$1verify-full');
  const [, head, hosts, tail] = /^(\w+:\/\/(?:[^/?]*@)?)([^/?]*)(.*)$/s.exec(explicit) ?? [];
  return hosts === undefined ? [explicit] : hosts.split(',').map((host) => `${head}${host}${tail}`);
}

/**
 * Connects to the first host in the URL that accepts writes, without applying `SETTINGS`. Even a single host is
 * checked, because its name may still resolve to a demoted primary, which would lack the latest commits.
 */
export async function dial(url: string): Promise<PostgresConnection> {
  let failure: unknown;
  for (const connectionString of urlPerHost(url)) {
    let connection: PostgresConnection | undefined;
    try {
      connection = await connectPreferringTls(connectionString);
      const { client } = connection;
      if (await acceptsWrites(client)) return connection;
      failure ??= new Error(`${client.host} is read-only`);
      // Leave a transaction open, so that a pooler closes this read-only server connection instead of reusing it.
      await client.query('BEGIN').catch(() => undefined);
    } catch (cause) {
      // Prefer a server's own error, which is more informative than another host's connection failure.
      if (!(failure instanceof pg.DatabaseError)) failure = cause;
    }
    connection?.socket.destroy();
  }
  throw failure;
}

/** Connects as the named TLS mode says. Without one, it tries TLS over TCP and verifies nothing, as psql does. */
async function connectPreferringTls(url: string): Promise<PostgresConnection> {
  if (namesTlsMode(url) || new pg.Client(url).host.startsWith('/')) return await connect(url);
  try {
    return await connect(url, { rejectUnauthorized: false });
  } catch (cause) {
    if (!isTurnedAway(cause) && (cause as Error).message !== NO_TLS) throw cause;
    return await connect(url, false).catch((plain: unknown) => {
      // If both are turned away, the first reason is the better one, such as a missing client certificate.
      throw isTurnedAway(plain) && isTurnedAway(cause) ? cause : plain;
    });
  }
}

/**
 * Whether the access rules of PostgreSQL or PgBouncer refused this kind of connection, before any password was sent.
 * No other error may lead to a connection without TLS, because a passing fault would then expose the whole session.
 */
function isTurnedAway(error: unknown): boolean {
  if (!(error instanceof pg.DatabaseError)) return false;
  return error.routine === 'ClientAuthentication' || POOLER_REFUSAL.test(error.message);
}

async function connect(connectionString: string, ssl?: pg.ClientConfig['ssl']): Promise<PostgresConnection> {
  const client = new pg.Client({
    connectionString,
    ssl,
    pipeline: true,
    application_name: 'reelhost-gateway',
    connectionTimeoutMillis: CONNECT_WITHIN_MS,
    query_timeout: REPLY_WITHIN_MS,
    keepAlive: true,
  });
  client.setTypeParser(INT8, Number);
  // Without a listener, a broken connection would crash the process. The pending queries report the error anyway.
  client.on('error', () => undefined);
  try {
    await client.connect();
  } catch (cause) {
    client.connection.stream.destroy();
    throw cause;
  }
  return { client, socket: client.connection.stream as Socket };
}

async function acceptsWrites(client: pg.Client): Promise<boolean> {
  const { rows } = await client.query('SHOW transaction_read_only');
  return rows[0].transaction_read_only === 'off';
}

/** Connects for the gateway's work. Without `schema`, the server's search path applies. */
export async function connectForWork(url: string, schema: string | undefined): Promise<PostgresConnection> {
  const connection = await dial(url);
  const path = schema === undefined ? '' : `; SET search_path = ${pg.escapeIdentifier(schema)}`;
  try {
    await connection.client.query(SETTINGS + path);
  } catch (cause) {
    connection.socket.destroy();
    throw cause;
  }
  return connection;
}
