/**
 * Reads the TOML file of `reelhost up`. Answers the configuration with absolute paths, or an error that lists every
 * wrong key and the expected value. Relative paths are relative to the file. The file names secrets, but never contains
 * them.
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

/** The file, checked, with absolute paths and all defaults filled in. */
export type UpConfig = Omit<z.infer<typeof Config>, 'state_dir' | 'socket'> & {
  readonly file: string;
  /** Missing if the text cannot be read again: it came from a pipe, or a command made it. */
  readonly source?: ConfigSource;
  readonly stateDir: string;
  readonly socket: string;
  /** In a running host whose `socket` is the lasting one: the configured socket, which a logout removes. */
  readonly loginSocket?: string;
  /** In a host on demand: the key files of the whole configuration, including the tables that it leaves out. */
  readonly keyFiles?: readonly string[];
};

/**
 * Reads and checks the file.
 * @throws CommandError badConfig: not found, no TOML, or wrong keys; the message lists every one of them
 */
export async function readConfig(places: HostPaths): Promise<UpConfig> {
  const { config: file } = places;
  let text: string;
  try {
    // `up` runs the commands in it, so no other user may write to it.
    text = readOwnedSettings(file);
  } catch (error) {
    throw new CommandError(ExitCode.badConfig, `${file}: ${whyUnreadable(error as NodeJS.ErrnoException)}`, {
      cause: error,
    });
  }
  const config = checkConfig(text, places);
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
export function checkConfig(text: string, places: HostPaths): UpConfig {
  const { config: file } = places;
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
  // Checked first: the keys of a newer format would be reported as mistakes.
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
  // Any other relative program of an executor is relative to its working directory.
  const withHome = (word: string, at: number): string => (at === 0 && word.startsWith('~/') ? absolute(word) : word);
  const placed = <Block extends ProcessConfig>(block: Block): Block =>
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
    stateDir: state_dir === undefined ? places.stateDir : absolute(state_dir),
    socket: socket === undefined ? places.socket : usableSocket(absolute(socket), file),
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
    executor: executor.map((block) => ({ ...placed(block), command: block.command?.map(withHome) })),
    task: task.map((block) => ({ ...placed(block), ...gatewayFiles(block) })),
  };
  const refused = grantProblems(config);
  if (refused.length > 0) throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n  ${refused.join('\n  ')}`);
  return config;
}

/** @throws CommandError badConfig for blocks with a gateway for which this host has no token */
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

/** "executor[0].count: expected int …". Never the value itself: it might be a secret in the wrong place. */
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
