/** Checks a PostgreSQL database when the gateway starts, and suggests a fix for the usual faults of a set-up. */
import { existsSync, statSync } from 'node:fs';
import { checkSettingsSize } from '@reelhost/daemon/fs/settings-file';
import pg from 'pg';
import { DatabaseAway } from './database.js';
import { classify } from './postgres.js';
import { dial, urlPerHost } from './postgres-connection.js';
import { parameterProblem, parametersOf } from './postgres-url.js';

const CERTIFICATE_FIX = 'name its CA in the URL: ?sslmode=verify-full&sslrootcert=FILE';
const PASSWORD_FIX = 'put the password in PGPASSFILE or PGPASSWORD';
/** `pg` gives this error no code. */
const NO_PASSWORD = /client password must be/;
const FIX_BY_CODE: Readonly<Record<string, string>> = {
  '28P01': PASSWORD_FIX,
  '3D000': 'create it with createdb',
  '3F000': 'an administrator must run: GRANT USAGE, CREATE ON SCHEMA name TO user',
  '42501':
    'to create or upgrade its tables, the user must own them, in a schema that exists: GRANT USAGE, CREATE ON SCHEMA name TO user',
  '42P07': 'another application has a table of this name; keep ours apart with --database-schema reelhost',
};
/**
 * Matches configuration errors, which a retry cannot fix although `pg` or a pooler reports them like a lost connection.
 */
const SETUP_FAULT =
  /certificate|password|authentication|no such (?:database|user)|startup parameter|support SSL|Invalid URL/i;

/**
 * Refuses a connection pooler in transaction mode, and creates the schema if it is missing.
 * @throws {DatabaseAway} if a later start may succeed; another error if the set-up must change
 */
export async function checkPostgres(url: string, schema: string | undefined): Promise<void> {
  checkTlsFiles(url);
  checkParameters(url);
  const clients: pg.Client[] = [];
  const connect = async (): Promise<pg.Client> => {
    const { client } = await dial(url);
    clients.push(client);
    return client;
  };
  try {
    const client = await connect();
    if (await keepsSessions(client, await connect())) {
      if (schema !== undefined) await createSchema(client, schema);
      return;
    }
  } catch (cause) {
    const { message } = cause as Error;
    if (!SETUP_FAULT.test(message)) throw classify(cause);
    if (NO_PASSWORD.test(message)) throw new Error(`PostgreSQL asks for a password; ${PASSWORD_FIX}`, { cause });
    const fix = /certificate/i.test(message) ? `; ${CERTIFICATE_FIX}` : fixFor(cause);
    throw new Error(`PostgreSQL: ${message}${fix}`, { cause });
  } finally {
    await Promise.all(clients.map((client) => client.end()));
  }
  throw new Error(
    '--database leads to a pooler in transaction mode, which mixes the prepared statements of its clients; ' +
      'use pool_mode = session, or connect to PostgreSQL directly',
  );
}

/**
 * Rejects oversized TLS files, because `pg` would read them whatever their size. `pg` itself reports unreadable ones.
 */
function checkTlsFiles(url: string): void {
  const query = parametersOf(url);
  for (const file of ['sslrootcert', 'sslcert', 'sslkey'].flatMap((key) => query.getAll(key))) {
    if (existsSync(file)) checkSettingsSize(file, statSync(file).size);
  }
}

/** Refuses settings that `pg` would drop, before anything is sent to the server. */
function checkParameters(url: string): void {
  let problem: string | undefined;
  try {
    problem = parameterProblem(url, new pg.Client(urlPerHost(url)[0]));
  } catch (cause) {
    problem = (cause as Error).message;
  }
  if (problem !== undefined) throw new Error(`PostgreSQL: ${problem}`);
}

/** Whether each client keeps its own server process. A transaction pooler shares or switches the processes. */
async function keepsSessions(first: pg.Client, second: pg.Client): Promise<boolean> {
  const owners = new Map<number, pg.Client>();
  for (const client of [first, first, second, second, first, second]) {
    const { pid } = (await client.query('SELECT pg_backend_pid() AS pid')).rows[0];
    if ((owners.get(pid) ?? client) !== client) return false;
    owners.set(pid, client);
  }
  return owners.size === 2;
}

/** Creates a missing schema. It checks first, because even `IF NOT EXISTS` needs the privilege to create. */
async function createSchema(client: pg.Client, schema: string): Promise<void> {
  const exists = async (): Promise<boolean> =>
    (await client.query('SELECT 1 FROM pg_namespace WHERE nspname = $1', [schema])).rowCount === 1;
  if (await exists()) return;
  await client.query(`CREATE SCHEMA ${pg.escapeIdentifier(schema)}`).catch(async (cause: unknown) => {
    // Ignore the error if another gateway has created the schema meanwhile.
    if (!(await exists())) throw cause;
  });
}

/** Returns the hint to append to a start-up error's message, or an empty string if there is none. */
export function fixFor(error: unknown): string {
  if (error instanceof DatabaseAway) return '; start the gateway again when its database is up';
  const fix = error instanceof pg.DatabaseError ? FIX_BY_CODE[error.code ?? ''] : undefined;
  return fix === undefined ? '' : `; ${fix}`;
}
