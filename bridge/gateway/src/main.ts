/**
 * Runs the gateway's process: reads the arguments, prepares the state folder and secrets, and returns an exit code. By
 * default the gateway keeps its state in SQLite, serves files itself and generates its secrets.
 *
 * Exit codes: 0 stopped, 2 usage, 75 the database is not up, 78 configuration: an unusable address, file or database.
 */

import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { isatty } from 'node:tty';
import { takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import { readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { type EventLog, eventLog } from '@reelhost/daemon/log/bounded-log';
import { exitOnCrash } from '@reelhost/daemon/log/daemon-log';
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { NativeModuleError, tryNativeModule } from '@reelhost/daemon/process/native-module';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { gatewayHostOf } from '@reelhost/reelbolt-protocol';
import Sqlite from 'better-sqlite3';
import { CommanderError } from 'commander';
import { authorityKey, createAuthority } from './auth/authority.js';
import { followCertificate } from './auth/certificate-files.js';
import { DAY_MS } from './core/limits.js';
import { BucketMisconfigured } from './files/bucket.js';
import { BucketRefused } from './files/bucket-refused.js';
import { bucketOptions, type FileStore, openBucket, openLocalFiles } from './files/index.js';
import { type Flags, readFlags } from './flags.js';
import { type Gateway, startGateway } from './gateway.js';
import { guidance, writeWorkerConfig } from './guidance.js';
import type { GatewayOptions } from './options.js';
import { type Database, DatabaseAway } from './store/database.js';
import { openPostgres } from './store/postgres.js';
import { checkPostgres, fixFor } from './store/postgres-start.js';
import { sharedSecret } from './store/secrets.js';
import { openSqlite, SQLITE_FILE } from './store/sqlite.js';

export { backUp, restore } from './store/backup.js';

/** The validity of a generated certificate. It never needs renewal, because each start issues a new one. */
const OWN_CERTIFICATE_DAYS = 3_650;
const BUCKET_CHECK_MS = 5_000;
const GIB = 1024 ** 3;
/** The file in the state folder that holds the gateway's CA certificate, which engine clients need. */
const AUTHORITY = 'authority.pem';

/** Runs the gateway. `argv` holds the arguments after `reelhost gateway`. Resolves with the exit code once it stops. */
export async function run(argv: string[]): Promise<number> {
  let flags: Flags;
  try {
    flags = readFlags(argv);
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? ExitCode.done : ExitCode.usage;
    throw error;
  }
  const log = eventLog('gateway', flags.logLevel);
  const endCrashWatch = exitOnCrash('gateway');
  try {
    const { gateway, stop } = await start(flags, log);
    // Install the signal handlers first, because a signal may arrive right after the `gateway.ready` log line.
    const ended = stopped(gateway, log, flags.tlsCert !== undefined);
    log('info', 'gateway.ready', { connectUrl: gateway.connectUrl, url: gateway.url, stateDir: flags.stateDir });
    if (process.stdout.isTTY) {
      const pageLink = await gateway.pageLink();
      process.stdout.write(guidance(gateway.publicUrl, pageLink, flags.stateDir, ownAuthority(flags)));
    }
    await ended;
    stop();
    log('info', 'gateway.stopped');
    return ExitCode.done;
  } catch (error) {
    const isAway = error instanceof DatabaseAway;
    log('error', isAway ? 'database.away' : 'config.invalid', { reason: reasonOf(error) });
    return isAway ? ExitCode.tryAgain : ExitCode.badConfig;
  } finally {
    endCrashWatch();
  }
}

async function start(flags: Flags, log: EventLog): Promise<{ gateway: Gateway; stop: () => void }> {
  const { stateDir, host, port, tlsCert, tlsKey, instance, address, minAgentVersion, keepDays } = flags;
  if ((tlsCert === undefined) !== (tlsKey === undefined))
    throw new Error('--tls-cert and --tls-key must be given together');
  if (tlsCert !== undefined && flags.tlsOwn === true) throw new Error('give either --tls-own or --tls-cert');
  if (flags.publicUrl !== undefined) checkPublicUrl(flags.publicUrl);
  const isPlain = tlsCert === undefined && flags.tlsOwn !== true && flags.publicUrl?.startsWith('https:') !== true;
  if (isPlain && !isLoopback(host) && flags.insecureDev !== true) {
    const ways = '--tls-own, --tls-cert with --tls-key, or the https address of a proxy as --public-url';
    throw new Error(`other hosts can reach ${host}, so the gateway needs TLS: add ${ways}`);
  }
  const publicHost =
    flags.publicHost ?? (flags.tlsOwn === true && flags.publicUrl === undefined ? ownAddresses(host) : []);
  tryNativeModule((path) => new Sqlite(path));
  takeStateFolder(stateDir);
  const bucket = flags.bucket === undefined ? undefined : await checkedBucket(flags.bucket, flags, log);
  const database = await openDatabase(flags);
  const secret = async (name: string, file: string | undefined): Promise<string> => {
    if (file !== undefined) return read(file).trim();
    const text = await sharedSecret(database, name);
    writeWhole(join(stateDir, name), `${text}\n`);
    return text;
  };
  let gateway: Gateway | undefined;
  let tls: GatewayOptions['tls'];
  const files =
    bucket === undefined
      ? openLocalFiles({
          stateDir,
          publicUrl: () => gateway?.publicUrl ?? '',
          maxTotalBytes: flags.filesGib * GIB,
          orgShare: flags.filesShare / 100,
          onDiskFailure: (error) => log('warn', 'files.disk_failed', { reason: String(error) }),
        })
      : { ...bucket, close: () => undefined };
  try {
    const publicHosts = [...publicHost, ...(flags.publicUrl === undefined ? [] : [gatewayHostOf(flags.publicUrl)])];
    const others = address === undefined ? [] : [gatewayHostOf(address)];
    tls = await certificateOf(flags, database, [...publicHosts, ...others, 'localhost', '127.0.0.1', '::1']);
    gateway = await startGateway({
      database,
      host,
      port,
      ownerFolder: stateDir,
      ...(flags.publicUrl === undefined ? {} : { publicUrl: flags.publicUrl }),
      ...(tls === undefined ? {} : { tls }),
      publicHosts,
      trustedProxies: flags.trustedProxy ?? [],
      internalToken: await secret('internal-token', flags.internalTokenFile),
      pageToken: await secret('page-token', flags.pageTokenFile),
      poolCredential:
        flags.poolCredentialFile === undefined
          ? await secret('pool-credential', undefined)
          : () => read(flags.poolCredentialFile ?? ''),
      ...(instance === undefined ? {} : { instance }),
      ...(address === undefined ? {} : { address }),
      limits: { keepJobsMs: keepDays * DAY_MS, ...(minAgentVersion === undefined ? {} : { minAgentVersion }) },
      log,
      files,
    });
  } catch (error) {
    files.close();
    await database.close();
    throw error;
  }
  writeWorkerConfig(gateway.publicUrl, stateDir, ownAuthority(flags), flags.bucket);
  const stopFollowing =
    tlsCert === undefined || tlsKey === undefined || tls === undefined
      ? undefined
      : followCertificate({ cert: tlsCert, key: tlsKey }, tls, (pair) => gateway.useCertificate(pair), log);
  const stop = (): void => {
    stopFollowing?.();
    files.close();
  };
  return { gateway, stop };
}

function checkPublicUrl(text: string): void {
  if (!URL.canParse(text)) throw new Error('--public-url has the form https://gateway.example.com');
  const { pathname } = new URL(text);
  if (pathname !== '/') {
    throw new Error(`--public-url cannot have a path (${pathname}); give the gateway a host name or port of its own`);
  }
}

async function openDatabase({ stateDir, database, databaseSchema }: Flags): Promise<Database> {
  if (database === undefined) {
    if (databaseSchema !== undefined) throw new Error('--database-schema needs --database');
    return openSqlite(join(stateDir, SQLITE_FILE));
  }
  await checkPostgres(database, databaseSchema);
  return openPostgres(database, databaseSchema);
}

/**
 * Opens the bucket and lists it once, so that a wrong name, region or key fails the start instead of the first job. An
 * outage only logs a warning.
 */
async function checkedBucket(url: string, flags: Flags, log: EventLog): Promise<FileStore> {
  const options = bucketOptions(url, process.env, flags.bucketCredentialsFile);
  await openBucket({ ...options, timeoutMs: BUCKET_CHECK_MS })
    // List a prefix that engine clients use, because the bucket's access policy may forbid all others.
    .list('runner-staging/')
    .catch((error: Error) => {
      if (error instanceof BucketRefused || error instanceof BucketMisconfigured) throw error;
      log('warn', 'bucket.unchecked', { reason: error.message });
    });
  return openBucket(options);
}

function ownAuthority({ tlsOwn }: Flags): string | undefined {
  return tlsOwn === true ? AUTHORITY : undefined;
}

/** The addresses at which other computers reach this one. */
function ownAddresses(host: string): string[] {
  if (!['0.0.0.0', '::'].includes(host)) return [host];
  return Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    .filter(({ internal, family }) => !internal && family === 'IPv4')
    .map(({ address }) => address);
}

/**
 * Returns the TLS certificate that the flags select, if any. With `--tls-own`, all gateways of one database use the
 * same CA key, so a computer that trusts one of them trusts them all.
 */
async function certificateOf(
  { stateDir, tlsCert, tlsKey, tlsOwn }: Flags,
  database: Database,
  hosts: readonly string[],
): Promise<GatewayOptions['tls']> {
  if (tlsCert !== undefined && tlsKey !== undefined) return { cert: read(tlsCert), key: read(tlsKey) };
  if (tlsOwn !== true) return undefined;
  const key = authorityKey(Buffer.from(await sharedSecret(database, 'authority'), 'base64url'));
  const authority = createAuthority('reelhost gateway', OWN_CERTIFICATE_DAYS, key);
  writeWhole(join(stateDir, AUTHORITY), authority.caPem);
  const own = authority.issue(hosts);
  return { cert: own.cert + authority.caPem, key: own.key, ownCa: authority.caPem };
}

/** Reads a file that a flag names. @throws {Error} with the file's path in its message */
function read(file: string): string {
  try {
    return readSettingsFile(file);
  } catch (cause) {
    throw new Error(`cannot read ${file}: ${(cause as Error).message}`, { cause });
  }
}

/** Stops the gateway at a signal, and resolves when it has stopped. A second signal stops it at once. */
async function stopped(gateway: Gateway, log: EventLog, reloadsAtHangUp: boolean): Promise<void> {
  // The gateway's timers do not keep the process alive. This one does, until a signal comes.
  const alive = setInterval(() => undefined, 1_000_000);
  await new Promise<void>((resolve) => {
    let isStopping = false;
    const hadTerminal = isatty(1);
    const stop = (signal: NodeJS.Signals): void => {
      log('info', 'gateway.stopping', { signal });
      const ended = isStopping ? gateway.crash() : gateway.close();
      isStopping = true;
      void ended.then(() => {
        endSignals();
        resolve();
      });
    };
    // With `--tls-cert`, SIGHUP reloads the certificate instead of stopping the gateway, unless the signal comes
    // because the terminal has closed.
    const endSignals = onStopSignal(stop, () => reloadsAtHangUp && isatty(1) === hadTerminal);
  });
  clearInterval(alive);
}

function reasonOf(error: unknown): string {
  if (error instanceof NativeModuleError) return error.message;
  const { message, code } = error as NodeJS.ErrnoException;
  if (code === 'EADDRINUSE') return `${message}; another program listens there, so choose another --port`;
  return `the gateway cannot start: ${message}${fixFor(error)}`;
}
