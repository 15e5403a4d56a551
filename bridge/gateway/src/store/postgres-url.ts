/**
 * Reads the parameters of a PostgreSQL URL. `pg` drops those that it does not know, and ignores most of libpq's
 * variables, so this file refuses whatever asks for a protection that the connection would lack.
 */
import type { ConnectionOptions } from 'node:tls';
import type pg from 'pg';

/** What a connection is sure to have. */
interface Connection {
  readonly isEncrypted: boolean;
  readonly isVerified: boolean;
}

/** A parameter of libpq that `pg` drops, and that protects something with some values. */
interface Protection {
  readonly variable: string;
  /** Whether the connection has all that the value asks for. Without this function, it never has. */
  readonly isGiven?: (value: string, connection: Connection) => boolean;
}

/** The parameters that `pg` obeys. */
const OBEYED = `host port user password options binary client_encoding replication application_name
  fallback_application_name statement_timeout lock_timeout idle_in_transaction_session_timeout query_timeout
  ssl sslmode sslcert sslkey sslrootcert sslnegotiation uselibpqcompat`.split(/\s+/);

/**
 * The parameters of libpq that `pg` drops without harm. `dbname`, `hostaddr` and `service` are not among them, because
 * the gateway would use another database than the one that they name.
 */
const HARMLESS = `connect_timeout keepalives keepalives_idle keepalives_interval keepalives_count tcp_user_timeout
  target_session_attrs load_balance_hosts passfile sslpassword sslcompression sslsni sslcertmode sslkeylogfile
  ssl_max_protocol_version min_protocol_version max_protocol_version krbsrvname gsslib gssdelegation`.split(/\s+/);

const isOptional = (value: string): boolean => value === 'disable' || value === 'prefer';

const PROTECTIONS: Readonly<Record<string, Protection>> = {
  // Channel binding detects an impostor, and so does the verification of the certificate.
  channel_binding: {
    variable: 'PGCHANNELBINDING',
    isGiven: (value, { isVerified }) => isOptional(value) || (value === 'require' && isVerified),
  },
  gssencmode: { variable: 'PGGSSENCMODE', isGiven: isOptional },
  requiressl: { variable: 'PGREQUIRESSL', isGiven: (value, { isEncrypted }) => value === '0' || isEncrypted },
  // Node accepts nothing older than TLS 1.2.
  ssl_min_protocol_version: {
    variable: 'PGSSLMINPROTOCOLVERSION',
    isGiven: (value) => /^TLSv1(?:\.[12])?$/i.test(value),
  },
  require_auth: { variable: 'PGREQUIREAUTH' },
  requirepeer: { variable: 'PGREQUIREPEER' },
  sslcrl: { variable: 'PGSSLCRL' },
  sslcrldir: { variable: 'PGSSLCRLDIR' },
};

/** The values of `PGSSLMODE` that `pg` obeys. With any other it would use no TLS. */
const MODES = ['disable', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'];
const VERIFY = 'sslmode=verify-full&sslrootcert=FILE';

/** Returns the URL's parameters. `URL` cannot parse a list of hosts. */
export function parametersOf(url: string): URLSearchParams {
  return new URLSearchParams(/\?(.*)/s.exec(url)?.[1]);
}

/** Whether the URL or `PGSSLMODE` makes `pg` either insist on TLS or do without it. */
export function namesTlsMode(url: string): boolean {
  const parameters = parametersOf(url);
  return (
    ['ssl', 'sslmode', 'sslcert', 'sslkey', 'sslrootcert'].some((name) => parameters.getAll(name).at(-1)) ||
    (parameters.get('sslnegotiation') ?? process.env['PGSSLNEGOTIATION']) === 'direct' ||
    MODES.includes(process.env['PGSSLMODE'] ?? '')
  );
}

/**
 * Says which parameter or variable the gateway cannot honour, or returns undefined. It never repeats a value, which
 * may be a secret.
 * @param client an unconnected client, for what `pg` has derived from the URL and the environment
 */
export function parameterProblem(url: string, { host, ssl }: pg.Client): string | undefined {
  if (url.includes('#')) return 'all that follows "#" in the URL would be ignored; write it as %23';
  const parameters = parametersOf(url);
  for (const [name, value] of parameters) {
    if (name === 'ssl' && !['true', '1', '0', 'no-verify'].includes(value))
      return 'replace "ssl" in the URL with sslmode';
    if (OBEYED.includes(name) || HARMLESS.includes(name) || Object.hasOwn(PROTECTIONS, name)) continue;
    return `the gateway would ignore the parameter "${name}" of the URL; correct or remove it`;
  }
  // The types of `pg` say boolean, but this is a boolean or the options of TLS.
  const tls = ssl as unknown as ConnectionOptions;
  const isEncrypted = Boolean(ssl);
  const isVerified = isEncrypted && tls.rejectUnauthorized !== false;
  if (isEncrypted && /^(?:-----BEGIN |Proc-Type: 4,)ENCRYPTED/m.test(String(tls.key))) {
    return 'the gateway cannot use an encrypted sslkey, even with sslpassword; decrypt it with "openssl pkey"';
  }
  const isSocket = host.startsWith('/');
  const isTlsOff = !isEncrypted && (isSocket || namesTlsMode(url));
  // As in libpq, the variables about TLS mean nothing without it, and PGREQUIREPEER means nothing over TCP.
  const variable = (name: string): string | undefined =>
    (name.includes('SSL') && isTlsOff) || (name === 'PGREQUIREPEER' && !isSocket) ? undefined : process.env[name];
  for (const [name, protection] of Object.entries(PROTECTIONS)) {
    const value = parameters.getAll(name).at(-1) ?? variable(protection.variable);
    if (!value || protection.isGiven?.(value, { isEncrypted, isVerified }) === true) continue;
    const source = parameters.has(name) ? `the parameter "${name}" of the URL` : `the variable ${protection.variable}`;
    return `the gateway cannot give the protection that ${source} asks for; remove it, and use ${VERIFY}`;
  }
  // A service may name a mode, which libpq obeys unless the URL has one.
  if (process.env['PGSERVICE'] && !isSocket && !isVerified && !parameters.get('sslmode')) {
    return `the gateway would ignore the TLS settings of the variable PGSERVICE; unset it, or name the mode in the URL: ?${VERIFY}`;
  }
  const [mode, authority] = [variable('PGSSLMODE'), variable('PGSSLROOTCERT')];
  if (mode && !parameters.get('sslmode') && ![...MODES, 'allow'].includes(mode)) {
    return `the variable PGSSLMODE must be one of ${MODES.join(', ')}`;
  }
  if (!authority || parameters.get('sslrootcert') || (authority === 'system' && isVerified)) return undefined;
  return `the gateway would ignore the variable PGSSLROOTCERT; name the CA in the URL: ?${VERIFY}`;
}
