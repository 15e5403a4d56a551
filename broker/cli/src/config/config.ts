/**
 * Reads the TOML file of `reelhost up`. The result is the configuration with absolute paths, or an error that lists
 * every wrong key and its expected value. Relative paths are relative to the file. Credentials are given as the paths
 * of the files that hold them.
 */

import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { readFailureOf, readOwnedSettings } from '@reelhost/daemon/internal';
import { nearest } from '@reelhost/daemon/nearest';
import { resolveSocketPath } from '@reelhost/sdk';
import { parse, TomlError } from 'smol-toml';
import type { z } from 'zod';
import { CommandError, ExitCode } from '../exit-codes.js';
import { withAbsolutePaths } from './bencher-table.js';
import { type ConfigSource, digestOf } from './config-source.js';
import { CONFIG_VERSION, Config, keysOf } from './config-tables.js';
import { markWholeBounds } from './offer-args.js';
import { expandHome, type HostPaths } from './paths.js';
import { HOW_TO_JOIN, storedCredential } from './sender-credential.js';
import { grantProblems } from './task-sandbox.js';
import { asMeant } from './typed-text.js';
import type { ProcessConfig, WatchConfig } from './work-tables.js';

type GatewayKeys = Pick<WatchConfig, 'gateway' | 'token_file' | 'ca_file'>;

/** The validated configuration, with absolute paths and all defaults filled in. */
export type UpConfig = Omit<z.infer<typeof Config>, 'state_dir' | 'socket'> & {
  readonly file: string;
  /**
   * The file and its digest. Missing if the text cannot be read again, because it came from a pipe or a command made
   * it.
   */
  readonly source?: ConfigSource;
  readonly stateDir: string;
  readonly socket: string;
  /**
   * The configured socket path, if a logout would remove it. It is set in a running host, whose `socket` is then a
   * second path that survives a logout.
   */
  readonly loginSocket?: string;
  /**
   * The paths of all key and token files that the configuration file names, which sandboxes must hide from jobs. Only
   * an on-demand host sets this field, because its configuration omits some of the tables that name those files.
   */
  readonly keyFiles?: readonly string[];
};

/**
 * Reads and validates the configuration file.
 * @throws CommandError badConfig if the file is unreadable, is not TOML, or has wrong keys, which the message lists
 */
export async function readConfig(paths: HostPaths): Promise<UpConfig> {
  const { config: file } = paths;
  let text: string;
  try {
    // `up` runs the commands in this file, so no other user may be able to write to it.
    text = readOwnedSettings(file);
  } catch (error) {
    throw new CommandError(ExitCode.badConfig, `${file}: ${whyUnreadable(error as NodeJS.ErrnoException)}`, {
      cause: error,
    });
  }
  const config = checkConfig(text, paths);
  return statSync(file).isFile() ? { ...config, source: { file, digest: digestOf(text) } } : config;
}

function whyUnreadable({ code, message }: NodeJS.ErrnoException): string {
  if (code === 'ENOENT') return 'no such file; create it with "reelhost setup", or pass --config';
  if (code === 'file_too_large') return `${readFailureOf({ code })}; name a configuration with --config`;
  if (code === 'EISDIR') return 'is a folder; name a file with --config';
  if (code === 'EACCES') return 'may not be read by this user; change its owner or mode';
  return message;
}

/** Checks the text of a configuration; see {@link readConfig}. */
export function checkConfig(text: string, paths: HostPaths): UpConfig {
  const { config: file } = paths;
  let json: Record<string, unknown>;
  try {
    const toml = asMeant(text);
    json = parse(toml);
    markWholeBounds(json, toml);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const [first = 'is not TOML'] = error.message.split('\n');
    throw new CommandError(ExitCode.badConfig, `${file}, line ${error.line}, column ${error.column}: ${first}`, {
      cause: error,
    });
  }
  const { version } = json;
  // Check the version first, because the keys of a newer format would be reported as mistakes.
  if (Number.isInteger(version) && Number(version) > CONFIG_VERSION) {
    const message = `${file} has version ${version}, this release reads version ${CONFIG_VERSION}; update reelhost`;
    throw new CommandError(ExitCode.badConfig, message);
  }
  const parsed = Config.safeParse(json);
  if (!parsed.success) {
    const lines = parsed.error.issues.map((issue) => `  ${describe(issue)}`);
    throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n${lines.join('\n')}`);
  }
  requireTokens(parsed.data, file);
  const { state_dir, socket, bridge, bencher, model, notify, executor, task, watch, ...rest } = parsed.data;
  const absolute = (path: string): string => expandHome(path, dirname(file));
  const withProgram = (word: string, at: number): string => (at === 0 && word.includes('/') ? absolute(word) : word);
  // Expand only `~/` in an executor's program. Any other relative path is relative to the executor's working directory.
  const withHome = (word: string, at: number): string => (at === 0 && word.startsWith('~/') ? absolute(word) : word);
  const withWorkingDir = <Block extends ProcessConfig>(block: Block): Block =>
    block.working_dir === undefined ? block : { ...block, working_dir: absolute(block.working_dir) };
  const gatewayFiles = ({ gateway, token_file, ca_file }: GatewayKeys): Omit<GatewayKeys, 'gateway'> => {
    const stored = storedCredential(file, gateway);
    return {
      token_file: token_file === undefined ? stored.tokenFile : absolute(token_file),
      ca_file: ca_file === undefined ? stored.caFile : absolute(ca_file),
    };
  };
  const config: UpConfig = {
    ...rest,
    file,
    stateDir: state_dir === undefined ? paths.stateDir : absolute(state_dir),
    socket: socket === undefined ? paths.socket : usableSocket(absolute(socket), file),
    bridge: bridge && {
      ...bridge,
      ...(bridge.device_key !== undefined && { device_key: absolute(bridge.device_key) }),
      ...(bridge.pool_credential_file !== undefined && { pool_credential_file: absolute(bridge.pool_credential_file) }),
      ...(bridge.ca_file !== undefined && { ca_file: absolute(bridge.ca_file) }),
    },
    bencher: bencher && withAbsolutePaths(bencher, absolute),
    model: model && {
      ...model,
      api_key_file: model.api_key_file && absolute(model.api_key_file),
      unload: model.unload?.map(withProgram),
    },
    notify: notify && { ...notify, command: notify.command.map(withProgram) },
    watch: watch.map((one) => ({
      ...one,
      folder: absolute(one.folder),
      out: one.out && absolute(one.out),
      ...gatewayFiles(one),
    })),
    executor: executor.map((block) => ({ ...withWorkingDir(block), command: block.command?.map(withHome) })),
    task: task.map((block) => ({ ...withWorkingDir(block), ...gatewayFiles(block) })),
  };
  const refused = grantProblems(config);
  if (refused.length > 0) throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n  ${refused.join('\n  ')}`);
  return config;
}

/** @throws CommandError badConfig if a `[[task]]` or `[[watch]]` names a gateway for which this host has no token */
function requireTokens(config: Record<'task' | 'watch', readonly GatewayKeys[]>, file: string): void {
  const lines = (['task', 'watch'] as const).flatMap((table) =>
    config[table].flatMap(({ gateway, token_file }, at) => {
      if (gateway === undefined || (token_file ?? storedCredential(file, gateway).tokenFile) !== undefined) return [];
      const message = `is missing, and this host is no sender of ${gateway}; ${HOW_TO_JOIN}, or name a file with a token`;
      return `  ${describe({ code: 'custom', path: [table, at, 'token_file'], message })}`;
    }),
  );
  if (lines.length > 0) throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n${lines.join('\n')}`);
}

function usableSocket(path: string, file: string): string {
  try {
    return resolveSocketPath(path);
  } catch (error) {
    throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n  socket: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

/** Formats an issue as "executor[0].count: expected int …". It omits the value, which might be a misplaced secret. */
function describe(issue: z.core.$ZodIssue): string {
  const path = issue.path
    .map((key, at) => (typeof key === 'number' ? `[${key}]` : `${at === 0 ? '' : '.'}${String(key)}`))
    .join('');
  if (issue.code === 'unrecognized_keys') {
    const known = issue.path.at(-1) === 'sandbox' ? ['read'] : keysOf(issue.path[0]);
    return issue.keys
      .map((key) => {
        const meant = nearest(key, known);
        const question = meant === undefined ? '' : `; did you mean ${meant}?`;
        return `${path === '' ? key : `${path}.${key}`}: unknown key${question}`;
      })
      .join('\n  ');
  }
  if (issue.code === 'invalid_type' && issue.path.length === 1 && (keysOf(path).length > 0 || path === 'resources')) {
    return `${path}: must be written as ${issue.expected === 'array' ? `[[${path}]]` : `[${path}]`}`;
  }
  const [cause = issue] = issue.code === 'invalid_key' ? issue.issues : [];
  const message = cause.message
    .replace(/^Invalid input: (.*), received undefined$/, 'is missing; $1')
    .replace(/^Invalid input: expected (number|boolean), received string$/, 'must be a $1, without quotes');
  return `${path === '' ? 'the file' : path}: ${message}`;
}
