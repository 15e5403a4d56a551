/** Reads the command line. Every error message names the cure. */
import { LOG_LEVELS, type LogLevel } from '@reelhost/daemon';
import { readCaFile, trusting } from '@reelhost/daemon/extra-ca';
import { CONNECT_PATH } from '@reelhost/reelbolt-protocol';
import { resolveSocketPath } from '@reelhost/sdk';
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { ConfigError, readNamedFile } from './config-error.js';
import { gatewayUrl } from './link/gateway-url.js';
import { DEFAULT_SETTINGS } from './upstreams/reelbolt/core/index.js';
import { deviceIdentity, type Identity, poolIdentity } from './upstreams/reelbolt/identity.js';

export type BridgeOptions = Exclude<ReturnType<typeof readOptions>, number>;

type Raw = {
  socket?: string;
  stateDir: string;
  gateway: string;
  insecureDev?: boolean;
  deviceId?: string;
  deviceKey?: string;
  workerName?: string;
  poolCredentialFile?: string;
  slots: number;
  jobType: string[];
  caFile?: string;
  drainLimitSec: number;
  drainIdleSec: number;
  logLevel: LogLevel;
  check: boolean;
};

const MAX_SLOTS = 64;

function wholeNumber(low: number, high: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!Number.isInteger(value) || value < low || value > high)
      throw new InvalidArgumentError(`a whole number from ${low} to ${high}`);
    return value;
  };
}

function addJobType(name: string, others: readonly string[]): string[] {
  if (!/^[\w.-]{1,100}$/.test(name)) throw new InvalidArgumentError('1 to 100 letters, digits, "_", "-" and "."');
  return [...others, name];
}

/** Returns an exit code after --help (0) or wrong usage (2). @throws ConfigError */
export function readOptions(argv: readonly string[]) {
  const command = new Command('reelhost bridge')
    .description('Hold the one connection to a gateway and turn its jobs into local ones')
    .option('--socket <path>', 'Unix socket of the broker (default: found as the other commands find it)')
    .requiredOption('--state-dir <dir>', 'where the bridge keeps its journal and status file')
    .requiredOption('--gateway <url>', 'wss://host (without a path: /v1/connect)')
    .option('--insecure-dev', 'allow ws:// to this host')
    .option('--device-id <id>', 'id of the paired device')
    .option('--device-key <file>', 'Ed25519 private key of the device (PKCS#8 PEM, mode 0600)')
    .option('--worker-name <name>', 'name of this pool worker')
    .option('--pool-credential-file <file>', 'file with the pool credential (mode 0600)')
    .option('--slots <n>', 'jobs at the same time', wholeNumber(1, MAX_SLOTS), DEFAULT_SETTINGS.slots)
    .option('--job-type <name>', 'offer this job type too; the gateway must know it (repeatable)', addJobType, [])
    .option('--ca-file <file>', 'further root certificates (PEM), added to the default ones')
    .option('--drain-limit-sec <sec>', 'longest drain', wholeNumber(1, 3_600), DEFAULT_SETTINGS.drainLimitMs / 1_000)
    .option(
      '--drain-idle-sec <sec>',
      'a drain ends an idle session after this',
      wholeNumber(0, 3_600),
      DEFAULT_SETTINGS.drainIdleMs / 1_000,
    )
    .option('--check', 'check options and the files they name, start nothing', false)
    .addOption(
      new Option('--log-level <level>', 'least level of the log on stderr').choices(LOG_LEVELS).default('info'),
    )
    .exitOverride();
  try {
    command.parse([...argv], { from: 'user' });
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const raw = command.opts<Raw>();
  const { stateDir, slots, jobType: jobTypes, logLevel, check } = raw;
  return {
    ...{ stateDir, slots, jobTypes, logLevel, check },
    socketPath: socketOf(raw.socket),
    gateway: gatewayUrl(raw.gateway, raw.insecureDev === true, CONNECT_PATH),
    identity: identityOf(raw),
    drainLimitMs: raw.drainLimitSec * 1_000,
    drainIdleMs: raw.drainIdleSec * 1_000,
    ca: raw.caFile === undefined ? undefined : trusting(readNamedFile('--ca-file', raw.caFile, readCaFile)).ca,
  };
}

/** Finds the socket at the start, so that a wrong path is an error and not an endless wait. @throws ConfigError */
function socketOf(path: string | undefined): string {
  try {
    return resolveSocketPath(path);
  } catch (error) {
    throw new ConfigError((error as Error).message, error);
  }
}

function identityOf(raw: Raw): Identity {
  const { deviceId, deviceKey, workerName, poolCredentialFile } = raw;
  if (workerName === undefined && poolCredentialFile === undefined) {
    if (deviceId !== undefined && deviceKey !== undefined) return deviceIdentity(deviceId, deviceKey);
  } else if (deviceId === undefined && deviceKey === undefined) {
    if (workerName !== undefined && poolCredentialFile !== undefined)
      return poolIdentity(workerName, poolCredentialFile);
  }
  throw new ConfigError('no identity: use --device-id with --device-key, or --worker-name with --pool-credential-file');
}
