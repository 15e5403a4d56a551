/**
 * Implements `Database` for PostgreSQL. A transaction is sent in one piece, including its COMMIT, so none stays open
 * while this process is busy or stalled.
 *
 * One connection writes, and the others read. Transactions that arrive while the writer is busy share a COMMIT, so a
 * busy gateway needs fewer commits, and its own transactions never wait for each other's locks.
 */
import type { Socket } from 'node:net';
import pg from 'pg';
import { type Database, DatabaseAway, type Dialect, type Row, type Statement } from './database.js';
import { connectForWork } from './postgres-connection.js';
import { PreparedClient } from './postgres-trip.js';

const rows = (parameter: string): string => `json_array_elements(CAST(${parameter} AS json)) AS element(value)`;

const DIALECT: Dialect = {
  rows,
  oneOf: (parameter, member) => `= ANY (ARRAY(SELECT value->>'${member}' FROM ${rows(parameter)}))`,
  skipLocked: 'FOR UPDATE OF j SKIP LOCKED',
  lock: 'FOR UPDATE',
  serial: 'BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY',
  bytes: 'BYTEA',
  busyTable: `WITH (fillfactor = 80, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000,
    autovacuum_vacuum_cost_delay = 0)`,
};

const WRITER = 0;
const CONNECTIONS = 4;
/** The maximum number of transactions that share a COMMIT. */
const MOST_TOGETHER = 64;
/** The number of groups of transactions in flight. While the server commits one, the next is already on its way. */
const GROUPS = 2;
const MOST_TRIES = 5;
/** The time limit for closing the connections, because a stalled server never answers. */
const GOODBYE_WITHIN_MS = 2_000;

/**
 * The SQLSTATEs after which a transaction is retried at once. Class 40 is a conflict with another gateway. The others
 * occur if an earlier transaction failed before the server had prepared a statement that both use.
 */
const NEXT_TURN = '40...|26000|42P05';
/** The transient SQLSTATEs, including errors of the connection, resources, operator intervention and the system. */
const PASSING = new RegExp(`^(?:08|53|57|58|25P03|25006|0A000|${NEXT_TURN})`);
/**
 * The SQLSTATEs that reconnecting fixes. 25006: the server has become read-only after a failover. 0A000: a newer
 * gateway has changed a table that a prepared statement of this connection reads.
 */
const OUTDATED = /^(?:25006|0A000)$/;
const GETS_NEXT_TURN = new RegExp(`^(?:${NEXT_TURN})$`);
/**
 * The transient SQLSTATEs that fail one transaction but not the connection. Nothing was written, so a retry is safe.
 */
const OF_ONE = new RegExp(`^(?:57014|${NEXT_TURN})$`);
/**
 * Matches the statements that build tables and indexes. They are exempt from the usual time limit, because a migration
 * of a large database would exceed it, and so fail again at every start.
 */
const BUILDS = /^(?:CREATE|ALTER) /;
const BUILT_WITHIN_MS = 24 * 3600 * 1_000;
/** Disables the statement timeout for the current transaction. */
const TAKE_TIME: Statement = ["SELECT set_config('statement_timeout', '0', TRUE)"];
/**
 * Tests whether writes commit. A server without its synchronous standby answers reads but blocks every commit, even
 * after the client has left. All probes update one row, so only the first stays blocked on the server: later ones wait
 * for its lock, and time out.
 */
const PROBE_WRITE: Statement = ['UPDATE schema_versions SET made_at = made_at WHERE version = 1'];
const NOT_PERMITTED = '42501';
const READS = /^\s*(?:SELECT|WITH RECURSIVE)\b(?!.*\bFOR UPDATE\b)/s;

/** A transaction that is queued for the writing connection. */
interface Waiting {
  readonly statements: readonly Statement[];
  readonly resolve: (rows: Row[][]) => void;
  readonly reject: (cause: unknown) => void;
}

/** Batches this tick's socket writes. Otherwise each statement would cost a system call and wake the server. */
function inOnePiece(socket: Socket | undefined): void {
  socket?.cork();
  process.nextTick(() => socket?.uncork());
}

function codeOf(error: unknown): string | undefined {
  return error instanceof pg.DatabaseError ? error.code : undefined;
}

/** Wraps a transient error in {@link DatabaseAway}. An error without an SQLSTATE counts as a connection failure. */
export function classify(cause: unknown): unknown {
  const state = codeOf(cause);
  if (state !== undefined && !PASSING.test(state)) return cause;
  // Fall back to the error's code, because the message is empty when all addresses of a host name have failed.
  const { message, code } = cause as NodeJS.ErrnoException;
  return new DatabaseAway(`PostgreSQL: ${message || code}${state === undefined ? '' : ` (${state})`}`, { cause });
}

/** Opens a PostgreSQL database, but connects only when the first statement runs. `url` may contain a password. */
export function openPostgres(url: string, schema?: string): Database {
  const isRead = new Map<string, boolean>();
  const sockets = new WeakMap<PreparedClient, Socket>();
  const clients: (Promise<PreparedClient> | undefined)[] = Array.from({ length: CONNECTIONS });
  const waiting: Waiting[] = [];
  let groups = 0;
  let reader = WRITER;
  let isClosed = false;

  const connect = (at: number): Promise<PreparedClient> => {
    const forget = (): void => {
      if (clients[at] === connected) clients[at] = undefined;
    };
    const connected = connectForWork(url, schema).then(({ client, socket }) => {
      const prepared = new PreparedClient(client);
      sockets.set(prepared, socket);
      client.on('error', forget).on('end', forget);
      return prepared;
    });
    clients[at] = connected;
    connected.catch(forget);
    return connected;
  };

  /** Destroys all connections, which fails their pending queries. Later queries open new connections. */
  const breakConnections = (): void => {
    for (const one of clients) one?.then((client) => sockets.get(client)?.destroy()).catch(() => undefined);
    clients.fill(undefined);
  };

  const onlyReads = ([text]: Statement): boolean => {
    const known = isRead.get(text) ?? READS.test(text);
    isRead.set(text, known);
    return known;
  };

  const attempt = async (at: number, statements: readonly Statement[]): Promise<Row[][]> => {
    if (isClosed) throw new DatabaseAway('the database is closed');
    try {
      const connection = await (clients[at] ?? connect(at));
      inOnePiece(sockets.get(connection));
      if (!statements.some(([text]) => BUILDS.test(text))) return await connection.run(statements);
      return (await connection.run([TAKE_TIME, ...statements], BUILT_WITHIN_MS)).slice(1);
    } catch (cause) {
      // After a timeout, drop all connections. If the server has failed over, each would otherwise wait for its own
      // timeout.
      const isSilent = (cause as Error).message === 'Query read timeout';
      if (isSilent || OUTDATED.test(codeOf(cause) ?? '')) breakConnections();
      const failure = classify(cause);
      // After a timeout, fail the queued writes too. Each would otherwise time out in turn, and delay the replies to
      // heartbeats.
      if (isSilent) for (const { reject } of waiting.splice(0)) reject(failure);
      throw failure;
    }
  };

  /** Runs one transaction, and retries it if it failed because of another transaction. */
  const alone = async (at: number, statements: readonly Statement[]): Promise<Row[][]> => {
    for (let tries = 1; ; tries += 1) {
      try {
        return await attempt(at, statements);
      } catch (cause) {
        const isBlameless = cause instanceof DatabaseAway && GETS_NEXT_TURN.test(codeOf(cause.cause) ?? '');
        if (!isBlameless || tries === MOST_TRIES) throw cause;
      }
    }
  };

  const writeAlone = async ({ statements, resolve, reject }: Waiting): Promise<void> =>
    await alone(WRITER, statements).then(resolve, reject);

  /** Writes transactions with one COMMIT. If one of them fails, each is retried separately. */
  const writeTogether = async (group: readonly Waiting[]): Promise<void> => {
    try {
      const rows = await attempt(
        WRITER,
        group.flatMap(({ statements }) => statements),
      );
      for (const { statements, resolve } of group) resolve(rows.splice(0, statements.length));
    } catch (cause) {
      // If the connection failed, the group may have been committed, so it must not be retried here.
      const isLost = cause instanceof DatabaseAway && !OF_ONE.test(codeOf(cause.cause) ?? '');
      if (isLost) for (const { reject } of [...group, ...waiting.splice(0)]) reject(cause);
      else await Promise.all(group.map(writeAlone));
    }
  };

  const writeAll = async (): Promise<void> => {
    while (waiting.length > 0) {
      const group = waiting.splice(0, MOST_TOGETHER);
      await (group[1] === undefined ? Promise.all(group.map(writeAlone)) : writeTogether(group));
    }
    groups -= 1;
  };

  const run = async (...statements: Statement[]): Promise<Row[][]> => {
    if (statements.every(onlyReads)) {
      reader = (reader % (CONNECTIONS - 1)) + 1;
      return await alone(reader, statements);
    }
    return await new Promise((resolve, reject) => {
      waiting.push({ statements, resolve, reject });
      if (groups === GROUPS) return;
      groups += 1;
      // Defer the write, so that the other transactions of this event loop iteration join the group.
      setImmediate(() => void writeAll());
    });
  };

  return {
    dialect: DIALECT,
    run,
    checkWritable: async () => {
      await run(PROBE_WRITE).catch((cause: unknown) => {
        // Ignore a permission error, because only this probe needs to update `schema_versions`. Otherwise the gateway
        // would treat the database as unavailable for ever.
        if (codeOf(cause) !== NOT_PERMITTED) throw cause;
      });
    },
    now: async () => {
      const sent = performance.now();
      const [rows] = await run(['SELECT CAST(extract(epoch FROM clock_timestamp()) * 1000 AS BIGINT) AS now']);
      return Number(rows?.[0]?.['now']) + (performance.now() - sent) / 2;
    },
    close: async () => {
      isClosed = true;
      const late = setTimeout(breakConnections, GOODBYE_WITHIN_MS);
      await Promise.all(clients.map(async (one) => (await one?.catch(() => undefined))?.client.end()));
      clearTimeout(late);
    },
  };
}
