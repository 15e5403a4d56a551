/** Reads and validates the bridge's command line. */
import { LOG_LEVELS, type LogLevel } from '@reelhost/daemon/log/daemon-log';
import { readCaFile, trusting } from '@reelhost/daemon/net/extra-ca';
import { usageOutput } from '@reelhost/daemon/process/usage-text';
import { resolveSocketPath } from '@reelhost/sdk';
import { Command, CommanderError, Option } from 'commander';
import { ConfigError, readNamedFile } from './config-error.js';
import type { UpstreamDefinition } from './definition.js';
import type { DialOptions } from './link/socket-link.js';
import { UPSTREAMS } from './upstreams/index.js';

export type BridgeOptions = Exclude<ReturnType<typeof readOptions>, number>;

type Raw = { socket?: string; stateDir: string; caFile?: string; logLevel: LogLevel; check: boolean };

/**
 * Returns the protocol that `--protocol` selects. That flag is read first, because it decides which other flags exist.
 * An unknown name yields the default protocol here, and {@link readOptions} reports it.
 */
export function definitionOf(argv: readonly string[]): UpstreamDefinition {
  const early = new Command().option('--protocol [name]');
  early.parseOptions([...argv]);
  return UPSTREAMS.find(({ protocol }) => protocol === early.opts()['protocol']) ?? UPSTREAMS[0];
}

/** Returns the parsed options, or an exit code: 0 after --help, and 2 for wrong usage. @throws ConfigError */
export function readOptions(argv: readonly string[]) {
  const command = new Command('reelhost bridge')
    .description('Connect to a gateway and run its jobs through the local broker')
    .option('--socket <path>', 'Unix socket of the broker (default: auto-detected)')
    .requiredOption('--state-dir <dir>', 'where the bridge keeps its journal and status file')
    .addOption(
      new Option('--protocol <name>', 'the remote protocol; each has its own flags')
        .choices(UPSTREAMS.map(({ protocol }) => protocol))
        .default(UPSTREAMS[0].protocol),
    )
    .option('--ca-file <file>', 'additional CA certificates (PEM), added to the default ones')
    .option('--check', 'check options and the files they name, start nothing', false)
    .addOption(new Option('--log-level <level>', 'minimum log level').choices(LOG_LEVELS).default('info'))
    .configureOutput(usageOutput('bridge'))
    .exitOverride();
  const definition = definitionOf(argv);
  definition.declare(command);
  try {
    command.parse([...argv], { from: 'user' });
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const raw = command.opts<Raw>();
  const { stateDir, logLevel, check } = raw;
  const socketPath = socketOf(raw.socket);
  const { endpoint, identity, model, create } = definition.configure(command);
  const ca = raw.caFile === undefined ? undefined : trusting(readNamedFile('--ca-file', raw.caFile, readCaFile)).ca;
  const dial: DialOptions = { ...endpoint, ca, environment: process.env };
  return { stateDir, logLevel, check, socketPath, definition, dial, identity, model, create };
}

/**
 * Resolves the path of the broker's socket at startup, so that an invalid path causes an error instead of an endless
 * wait.
 * @throws ConfigError
 */
function socketOf(path: string | undefined): string {
  try {
    return resolveSocketPath(path);
  } catch (error) {
    throw new ConfigError((error as Error).message, error);
  }
}
