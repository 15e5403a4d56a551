/**
 * The gateway's process: arguments, state folder, secrets, exit codes. Without any option it keeps its state in SQLite,
 * serves files itself and makes its secrets.
 *
 * Exit codes: 0 stopped, 2 usage, 78 configuration: an unusable address, file or database.
 */
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { exitOnCrash, LOG_LEVELS, type LogLevel } from '@reelhost/daemon';
import { type EventLog, eventLog } from '@reelhost/daemon/bounded-log';
import { ExitCode } from '@reelhost/daemon/exit-codes';
import { isLoopback } from '@reelhost/daemon/loopback';
import { NativeModuleError, tryNativeModule } from '@reelhost/daemon/native-module';
import { takeStateFolder } from '@reelhost/daemon/private-folder';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { gatewayHostOf } from '@reelhost/reelbolt-protocol';
import Sqlite from 'better-sqlite3';
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { authorityKey, createAuthority } from './auth/authority.js';
import { DAY_MS } from './core/limits.js';
import { bucketOptions, openBucket, openLocalFiles } from './files/index.js';
import { type Gateway, startGateway } from './gateway.js';
import { guidance, writeOwn, writeWorkerConfig } from './guidance.js';
import type { GatewayOptions } from './options.js';
import type { Database } from './store/database.js';
import { openPostgres } from './store/postgres.js';
import { sharedSecret } from './store/secrets.js';
import { openSqlite } from './store/sqlite.js';

/** A new certificate is made at each start. No gateway runs for so long. */
const OWN_CERTIFICATE_DAYS = 3_650;
const GIB = 1024 ** 3;
/** The certificate of its authority, in the state folder. Engines need it. */
const AUTHORITY = 'authority.pem';

type Flags = {
  stateDir: string;
  host: string;
  port: number;
  database?: string;
  tlsCert?: string;
  tlsKey?: string;
  tlsOwn?: boolean;
  insecureDev?: boolean;
  publicHost?: string[];
  publicUrl?: string;
  trustedProxy?: string[];
  filesGib: number;
  filesShare: number;
  bucket?: string;
  internalTokenFile?: string;
  pageTokenFile?: string;
  poolCredentialFile?: string;
  instance?: string;
  address?: string;
  minAgentVersion?: string;
  keepDays: number;
  logLevel: LogLevel;
};

/** Runs the daemon with arguments as after `reelhost gateway`. Resolves with the exit code once it has ended. */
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
    log('info', 'gateway.ready', { connectUrl: gateway.connectUrl, url: gateway.url, stateDir: flags.stateDir });
    if (process.stdout.isTTY) {
      const pageLink = await gateway.pageLink();
      process.stdout.write(guidance(gateway.publicUrl, pageLink, flags.stateDir, ownAuthority(flags)));
    }
    await stopped(gateway, log);
    stop();
    log('info', 'gateway.stopped');
    return ExitCode.done;
  } catch (error) {
    log('error', 'config.invalid', { reason: reasonOf(error) });
    return ExitCode.badConfig;
  } finally {
    endCrashWatch();
  }
}

function readFlags(argv: readonly string[]): Flags {
  const port = (text: string): number => {
    const value = Number(text);
    if (!Number.isInteger(value) || value < 0 || value > 65_535) throw new InvalidArgumentError('0 to 65535');
    return value;
  };
  const upTo =
    (most: number) =>
    (text: string): number => {
      if (!/^[1-9]\d{0,5}$/.test(text) || Number(text) > most) throw new InvalidArgumentError(`1 to ${most}`);
      return Number(text);
    };
  const command = new Command('reelhost gateway')
    .description('Queue work for many hosts and give it to those that connect here')
    .requiredOption('--state-dir <dir>', 'where the gateway keeps its queue, its files and its secrets')
    .option('--host <address>', 'address to listen on; 0.0.0.0 lets other hosts in', '127.0.0.1')
    .option('--port <number>', 'port to listen on, 0 for any', port, 8787)
    .option('--database <url>', 'PostgreSQL for several gateways: postgres://…, without the password (see PGPASSFILE)')
    .option('--tls-cert <file>', 'certificate (PEM); with --tls-key the gateway speaks wss and https')
    .option('--tls-key <file>', 'private key (PEM)')
    .option('--tls-own', 'speak wss and https with a certificate of its own; hosts that join trust it')
    .option('--insecure-dev', 'let other hosts in without TLS; everybody between can read the secrets')
    .option('--public-host <name...>', 'names by which other hosts dial this gateway')
    .option('--bucket <url>', 'keep the files in an S3 bucket: https://s3.example.com/bucket')
    .option('--files-gib <number>', 'without a bucket: the most that all files may take', upTo(999_999), 100)
    .option('--files-share <percent>', 'the part of it that one organisation may fill while it is alone', upTo(100), 80)
    .option('--public-url <url>', 'the gateway as its runners reach it, if a proxy stands before it')
    .option('--trusted-proxy <address...>', 'proxies whose X-Forwarded-For tells who sends a request')
    .option('--internal-token-file <file>', "bearer token of the engine's API (default: made once)")
    .option('--page-token-file <file>', 'token that opens the dashboard (default: made once)')
    .option('--pool-credential-file <file>', 'credentials of pool workers, one a line (default: one, made once)')
    .option('--instance <name>', 'name of this gateway, new at each start (default: a random one)')
    .option('--address <url>', 'where other gateways of the same database reach this one (default: where it listens)')
    .option('--min-agent-version <version>', 'runners older than this get no work')
    .option('--keep-days <number>', 'an ended job is forgotten after so many days', upTo(9_999), 90)
    .addOption(
      new Option('--log-level <level>', 'least level of the log on stderr').choices(LOG_LEVELS).default('info'),
    )
    .addHelpText(
      'after',
      '\nWhile it runs:\n  reelhost gateway invite          let one more host join\n  reelhost gateway devices         list those that joined\n  reelhost gateway revoke DEVICE   shut one out',
    )
    .exitOverride();
  command.parse([...argv], { from: 'user' });
  return command.opts<Flags>();
}

async function start(flags: Flags, log: EventLog): Promise<{ gateway: Gateway; stop: () => void }> {
  const { stateDir, host, port, tlsCert, tlsKey, instance, address, minAgentVersion, keepDays } = flags;
  if ((tlsCert === undefined) !== (tlsKey === undefined)) throw new Error('--tls-cert and --tls-key belong together');
  if (tlsCert !== undefined && flags.tlsOwn === true) throw new Error('give either --tls-own or --tls-cert');
  const isPlain = tlsCert === undefined && flags.tlsOwn !== true && flags.publicUrl?.startsWith('https:') !== true;
  if (isPlain && !isLoopback(host) && flags.insecureDev !== true) {
    const ways = '--tls-own, --tls-cert with --tls-key, or the https address of a proxy as --public-url';
    throw new Error(`other computers reach ${host}, so the gateway needs TLS: add ${ways}`);
  }
  const publicHost =
    flags.publicHost ?? (flags.tlsOwn === true && flags.publicUrl === undefined ? ownAddresses(host) : []);
  tryNativeModule((path) => new Sqlite(path));
  takeStateFolder(stateDir);
  const database: Database =
    flags.database === undefined ? openSqlite(join(stateDir, 'gateway.sqlite')) : openPostgres(flags.database);
  const secret = async (name: string, file: string | undefined): Promise<string> => {
    if (file !== undefined) return read(file).trim();
    const text = await sharedSecret(database, name);
    writeOwn(join(stateDir, name), `${text}\n`);
    return text;
  };
  let gateway: Gateway | undefined;
  const files =
    flags.bucket === undefined
      ? openLocalFiles({
          stateDir,
          publicUrl: () => gateway?.publicUrl ?? '',
          maxTotalBytes: flags.filesGib * GIB,
          orgShare: flags.filesShare / 100,
        })
      : { ...openBucket(bucketOptions(flags.bucket, process.env)), close: () => undefined };
  try {
    const publicHosts = [...publicHost, ...(flags.publicUrl === undefined ? [] : [gatewayHostOf(flags.publicUrl)])];
    const others = address === undefined ? [] : [gatewayHostOf(address)];
    const tls = await certificateOf(flags, database, [...publicHosts, ...others, 'localhost', '127.0.0.1', '::1']);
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
  writeWorkerConfig(gateway.publicUrl, stateDir, ownAuthority(flags));
  return { gateway, stop: () => files.close() };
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
 * The certificate that the flags ask for. The gateways of one database share the key of their authority, so computers
 * that trust one trust all.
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
  writeOwn(join(stateDir, AUTHORITY), authority.caPem);
  const own = authority.issue(hosts);
  return { cert: own.cert + authority.caPem, key: own.key };
}

/** @throws an error that names the file */
function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (cause) {
    throw new Error(`cannot read ${file}: ${(cause as Error).message}`, { cause });
  }
}

/** Resolves when the gateway has ended in order. A second signal ends it at once. */
async function stopped(gateway: Gateway, log: EventLog): Promise<void> {
  // The gateway's timers do not keep the process alive. This one does, until a signal comes.
  const alive = setInterval(() => undefined, 1_000_000);
  await new Promise<void>((resolve) => {
    let isStopping = false;
    const endSignals = onStopSignal((signal) => {
      log('info', 'gateway.stopping', { signal });
      const ended = isStopping ? gateway.crash() : gateway.close();
      isStopping = true;
      void ended.then(() => {
        endSignals();
        resolve();
      });
    });
  });
  clearInterval(alive);
}

function reasonOf(error: unknown): string {
  if (error instanceof NativeModuleError) return error.message;
  const { message, code } = error as NodeJS.ErrnoException;
  if (code === 'EADDRINUSE') return `${message}; another program listens there, so name another --port`;
  return `the gateway cannot start: ${message}`;
}
