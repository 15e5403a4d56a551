/** Parses the command line of `reelhost gateway`. */
import { LOG_LEVELS, type LogLevel } from '@reelhost/daemon/log/daemon-log';
import { usageOutput } from '@reelhost/daemon/process/usage-text';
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

/** @throws {CommanderError} for a usage error, and after printing the help for `--help` */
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
    .description('Run a gateway: queue jobs and assign them to the hosts that connect')
    .requiredOption('--state-dir <dir>', 'where the gateway keeps its queue, its files and its secrets')
    .option('--host <address>', 'address to listen on; 0.0.0.0 accepts other hosts', '127.0.0.1')
    .option('--port <number>', 'port to listen on, 0 for any', port, 8787)
    .option('--database <url>', 'PostgreSQL for several gateways: postgres://…, without the password (see PGPASSFILE)')
    .option('--database-schema <name>', 'PostgreSQL schema for its tables; created if missing')
    .option('--tls-cert <file>', 'certificate (PEM); with --tls-key, serve TLS')
    .option('--tls-key <file>', 'private key (PEM)')
    .option('--tls-own', 'serve TLS with a generated certificate, which joining hosts pin')
    .option('--insecure-dev', 'accept other hosts without TLS; secrets cross the network in clear text')
    .option('--public-host <name...>', 'hostnames by which other hosts reach this gateway')
    .option('--bucket <url>', 'keep the files in an S3 bucket: https://s3.example.com/bucket')
    .option(
      '--bucket-credentials-file <file>',
      'JSON from "aws configure export-credentials"; may be renewed at any time',
    )
    .option('--files-gib <number>', 'without a bucket: the size limit of the file store in GiB', upTo(999_999), 100)
    .option('--files-share <percent>', 'the largest share of it that one organisation may use', upTo(100), 80)
    .option('--public-url <url>', 'the URL that runners use, when behind a proxy')
    .option('--trusted-proxy <address...>', 'proxies whose X-Forwarded-For header is trusted')
    .option('--internal-token-file <file>', "bearer token of the engine's API (default: generated)")
    .option('--page-token-file <file>', 'token that opens the dashboard (default: generated)')
    .option('--pool-credential-file <file>', 'credentials of pool workers, one per line (default: one is generated)')
    .option('--instance <name>', 'name of this gateway, new at each start (default: a random one)')
    .option('--address <url>', 'the URL at which other replicas reach this one (default: its listen address)')
    .option('--min-agent-version <version>', 'runners older than this get no work')
    .option('--keep-days <number>', 'days to keep finished jobs', upTo(9_999), 90)
    .addOption(new Option('--log-level <level>', 'minimum log level').choices(LOG_LEVELS).default('info'))
    .addHelpText(
      'after',
      '\nWhile it runs:\n  reelhost gateway invite          invite a host to join\n  reelhost gateway devices         list the hosts that joined\n  reelhost gateway test            run a sample encode on a runner\n  reelhost gateway revoke DEVICE   revoke access for a host\n  reelhost gateway jobs [ID]       list, show or cancel jobs\n  reelhost gateway release RUNNER  end a quarantine\n  reelhost gateway backup FILE     copy its database; "restore FILE" puts it back',
    )
    .configureOutput(usageOutput('gateway'))
    .exitOverride();
  command.parse([...argv], { from: 'user' });
  return command.opts<Flags>();
}
