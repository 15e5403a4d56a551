/**
 * Validates what the key `sandbox` of a `[[task]]` grants, and builds the sandbox settings for the task's executor. See
 * docs/reference/task-sandbox.md.
 */
import { realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { lastingSocketFolder, scratchFolder } from '@reelhost/daemon/fs/temporary-folder';
import { grantProblem, type HostPlaces, isWithin, type TaskSandbox } from '@reelhost/daemon/tasks/task-sandbox';
import { dropInFolder } from './drop-in-files.js';
import { defaultStateDir, expandHome } from './paths.js';
import type { TaskConfig } from './work-tables.js';

/** This folder must be hidden explicitly, because every sandbox shows `/etc`. */
const SYSTEM_CONFIG_FOLDER = '/etc/reelhost';

/** The settings that are needed to build a sandbox. All paths in them are absolute. */
export interface SandboxHost {
  readonly file: string;
  readonly source?: { readonly file: string };
  readonly stateDir: string;
  readonly socket: string;
  readonly loginSocket?: string;
  readonly keyFiles?: readonly string[];
  readonly task: readonly TaskConfig[];
  readonly watch: readonly { readonly token_file?: string | undefined }[];
  readonly bridge?: Files<'device_key' | 'pool_credential_file'> | undefined;
  readonly bencher?: Files<'key_file'> | undefined;
  readonly model?: Files<'api_key_file'> | undefined;
}

type Files<Key extends string> = { readonly [Each in Key]?: string | undefined };

/** Returns the sandbox settings of a task, or undefined if the task has no sandbox. */
export function sandboxOf(block: TaskConfig, host: SandboxHost): TaskSandbox | undefined {
  if (!block.sandbox) return undefined;
  const folder = dirname(fileOf(host));
  const secrets = [
    SYSTEM_CONFIG_FOLDER,
    basename(folder) === 'reelhost' ? folder : undefined,
    join(folder, 'senders'),
    dropInFolder(fileOf(host)),
    // Hide the whole folder of the broker's socket, because the executors' own sockets are in it too.
    dirname(host.socket),
    host.loginSocket && dirname(host.loginSocket),
    lastingSocketFolder(),
    scratchFolder(),
    // Beside a `state_dir`, the default directory still holds a gateway's tokens and the variables of earlier commands.
    host.stateDir === defaultStateDir() ? undefined : defaultStateDir(),
    ...(host.keyFiles ?? keyFilesOf(host)),
  ];
  return {
    read: readPaths(block, host),
    variables: [...new Set([...Object.keys(block.env), ...block.pass_env, ...block.allow_env])],
    places: placesOf(host),
    secrets: [...new Set(secrets.filter((path) => path !== undefined))],
  };
}

/** The files of all keys and tokens that a configuration names. */
export function keyFilesOf({ bridge, bencher, model, task, watch }: SandboxHost): string[] {
  return [
    bridge?.device_key,
    bridge?.pool_credential_file,
    bencher?.key_file,
    model?.api_key_file,
    ...[...task, ...watch].map(({ token_file }) => token_file),
  ].filter((path) => path !== undefined);
}

/**
 * Returns an error message for each `sandbox.read` path or `working_dir` that would expose what a sandbox must hide.
 */
export function grantProblems(host: SandboxHost, tasks = host.task): string[] {
  return tasks.flatMap((block, at) => {
    if (!block.sandbox) return [];
    const grants = readPaths(block, host).map((path) => ({ key: 'sandbox.read', path }));
    if (block.working_dir !== undefined) grants.push({ key: 'working_dir', path: block.working_dir });
    const given = placesOf(host);
    const places = Object.fromEntries(Object.entries(given).map(([name, path]) => [name, real(path)]));
    return grants.flatMap(({ key, path }) => {
      const problem = grantProblem(real(path), { ...given, ...places }) ?? keyProblem(real(path), host);
      return problem === undefined ? [] : `task[${at}].${key}: ${problem}`;
    });
  });
}

/**
 * Rejects a folder that contains a key. A mask would hide that file only until it is replaced, as by `sed -i`. The
 * message omits the file's name, which may be a pasted token.
 */
function keyProblem(grant: string, host: SandboxHost): string | undefined {
  const keys = (host.keyFiles ?? keyFilesOf(host)).flatMap((key) => [
    real(key),
    join(real(dirname(key)), basename(key)),
  ]);
  const folder = keys.map(dirname).find((parent) => isWithin(parent, grant));
  if (folder === undefined) return undefined;
  const fix = 'move that file elsewhere, or name only what the program needs';
  return `${grant} contains a key or token file of this configuration (in ${folder}), which a sandbox hides; ${fix}`;
}

/** Whether `read` or `working_dir` shows this path to the sandbox of any task. */
export function isGranted(path: string, host: SandboxHost): boolean {
  return host.task
    .flatMap((block) => (block.sandbox ? readPaths(block, host).concat(block.working_dir ?? []) : []))
    .some((grant) => isWithin(real(path), real(grant)));
}

function readPaths({ sandbox }: TaskConfig, host: SandboxHost): string[] {
  return typeof sandbox === 'object' ? sandbox.read.map((path) => expandHome(path, dirname(fileOf(host)))) : [];
}

function placesOf(host: SandboxHost): Record<keyof HostPlaces, string> {
  return {
    home: homedir(),
    configuration: fileOf(host),
    state: host.stateDir,
    socket: host.loginSocket ?? host.socket,
  };
}

function fileOf(host: SandboxHost): string {
  return (host.source ?? host).file;
}

/** Resolves the links in as much of the path as exists. */
function real(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return dirname(path) === path ? path : `${real(dirname(path)).replace(/\/$/, '')}/${basename(path)}`;
  }
}
