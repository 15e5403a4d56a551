/** The command line of `reelhost gateway`. */
import { LOG_LEVELS, type LogLevel } from '@reelhost/daemon';
import { Command, InvalidArgumentError, Option } from 'commander';

export type Flags = {
  stateDir: string;
  host: string;
  port: number;
  database?: string;
  databaseSchema?: string;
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
  bucketCredentialsFile?: string;
  internalTokenFile?: string;
  pageTokenFile?: string;
  poolCredentialFile?: string;
  instance?: string;
  address?: string;
  minAgentVersion?: string;
  keepDays: number;
  logLevel: LogLevel;
};

/** @throws {CommanderError} for a usage error, and after the help */
export function readFlags(argv: readonly string[]): Flags {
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
    .option('--database-schema <name>', 'PostgreSQL schema for its tables; created if missing')
    .option('--tls-cert <file>', 'certificate (PEM); with --tls-key the gateway speaks wss and https')
    .option('--tls-key <file>', 'private key (PEM)')
    .option('--tls-own', 'speak wss and https with a certificate of its own; hosts that join trust it')
    .option('--insecure-dev', 'let other hosts in without TLS; everybody between can read the secrets')
    .option('--public-host <name...>', 'names by which other hosts dial this gateway')
    .option('--bucket <url>', 'keep the files in an S3 bucket: https://s3.example.com/bucket')
    .option(
      '--bucket-credentials-file <file>',
      'JSON from "aws configure export-credentials"; may be renewed at any time',
    )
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
      '\nWhile it runs:\n  reelhost gateway invite          let one more host join\n  reelhost gateway devices         list those that joined\n  reelhost gateway revoke DEVICE   shut one out\n  reelhost gateway jobs [ID]       list, show or cancel jobs\n  reelhost gateway release RUNNER  end a quarantine\n  reelhost gateway backup FILE     copy its database; "restore FILE" puts it back',
    )
    .exitOverride();
  command.parse([...argv], { from: 'user' });
  return command.opts<Flags>();
}
