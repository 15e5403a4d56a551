/** Parses the text of a configuration file or a drop-in, resolves its paths, and words its faults. */
import { dirname } from 'node:path';
import { nearest } from '@reelhost/daemon/nearest';
import { SandboxKeys } from '@reelhost/daemon/tasks/task-keys';
import { parse, TomlError } from 'smol-toml';
import type { z } from 'zod';
import { CommandError, ExitCode } from '../exit-codes.js';
import { keysOf } from './config-tables.js';
import { markWholeBounds } from './offer-args.js';
import { expandHome } from './paths.js';
import { HOW_TO_JOIN, storedCredential } from './sender-credential.js';
import { asMeant } from './typed-text.js';
import type { WatchConfig } from './watch-table.js';
import type { ExecutorConfig, ProcessConfig, TaskConfig } from './work-tables.js';

type GatewayKeys = Pick<WatchConfig, 'gateway' | 'token_file' | 'ca_file'>;

/** @throws CommandError badConfig if the text is not TOML */
export function parseToml(text: string, file: string): Record<string, unknown> {
  try {
    const toml = asMeant(text);
    const json = parse(toml);
    markWholeBounds(json, toml);
    return json;
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const [first = 'is not TOML'] = error.message.split('\n');
    throw new CommandError(ExitCode.badConfig, `${file}, line ${error.line}, column ${error.column}: ${first}`, {
      cause: error,
    });
  }
}

/** Resolves the paths in the tables of `file`. A sender's stored credentials lie beside `mainFile`. */
export function withAbsoluteWork(
  { executor, task }: { executor: readonly ExecutorConfig[]; task: readonly TaskConfig[] },
  file: string,
  mainFile = file,
): { executor: ExecutorConfig[]; task: TaskConfig[] } {
  const absolute = (path: string): string => expandHome(path, dirname(file));
  // Expand only `~/` in an executor's program. Any other relative path is relative to the executor's working directory.
  const withHome = (word: string, at: number): string => (at === 0 && word.startsWith('~/') ? absolute(word) : word);
  const withWorkingDir = <Block extends ProcessConfig>(block: Block): Block =>
    block.working_dir === undefined ? block : { ...block, working_dir: absolute(block.working_dir) };
  return {
    executor: executor.map((block) => ({ ...withWorkingDir(block), command: block.command?.map(withHome) })),
    task: task.map((block) => ({ ...withWorkingDir(block), ...gatewayFiles(block, file, mainFile) })),
  };
}

export function gatewayFiles(
  { gateway, token_file, ca_file }: GatewayKeys,
  file: string,
  mainFile = file,
): Omit<GatewayKeys, 'gateway'> {
  const stored = storedCredential(mainFile, gateway);
  return {
    token_file: token_file === undefined ? stored.tokenFile : expandHome(token_file, dirname(file)),
    ca_file: ca_file === undefined ? stored.caFile : expandHome(ca_file, dirname(file)),
  };
}

/** @throws CommandError badConfig if a `[[task]]` or `[[watch]]` names a gateway for which this host has no token */
export function requireTokens(
  config: Record<'task' | 'watch', readonly GatewayKeys[]>,
  file: string,
  mainFile = file,
): void {
  const lines = (['task', 'watch'] as const).flatMap((table) =>
    config[table].flatMap(({ gateway, token_file }, at) => {
      if (gateway === undefined || (token_file ?? storedCredential(mainFile, gateway).tokenFile) !== undefined)
        return [];
      const message = `is missing, and this host is no sender of ${gateway}; ${HOW_TO_JOIN}, or name a file with a token`;
      return `  ${describeIssue({ code: 'custom', path: [table, at, 'token_file'], message })}`;
    }),
  );
  if (lines.length > 0) throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n${lines.join('\n')}`);
}

/** Formats an issue as "executor[0].count: expected int …". It omits the value, which might be a misplaced secret. */
export function describeIssue(issue: z.core.$ZodIssue): string {
  const path = issue.path
    .map((key, at) => (typeof key === 'number' ? `[${key}]` : `${at === 0 ? '' : '.'}${String(key)}`))
    .join('');
  if (issue.code === 'unrecognized_keys') {
    const known = issue.path.at(-1) === 'sandbox' ? SandboxKeys.keyof().options : keysOf(issue.path[0]);
    return issue.keys
      .map((key) => {
        const meant = nearest(key, known);
        const question = meant === undefined ? '' : `; did you mean ${meant}?`;
        return `${path === '' ? key : `${path}.${key}`}: unknown key${question}`;
      })
      .join('\n  ');
  }
  if (
    issue.code === 'invalid_type' &&
    issue.path.length === 1 &&
    (keysOf(path).length > 0 || ['resources', 'queues'].includes(path))
  ) {
    return `${path}: must be written as ${issue.expected === 'array' ? `[[${path}]]` : `[${path}]`}`;
  }
  const [cause = issue] = issue.code === 'invalid_key' ? issue.issues : [];
  const message = cause.message
    .replace(/^Invalid input: (.*), received undefined$/, 'is missing; $1')
    .replace(/^Invalid input: expected (number|boolean), received string$/, 'must be a $1, without quotes');
  return `${path === '' ? 'the file' : path}: ${message}`;
}
