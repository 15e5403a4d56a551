/**
 * Decides which of a job's values are paths, and so which files are visible in its sandbox. See
 * docs/reference/task-sandbox.md.
 */
import { dirname } from 'node:path';
import { runScript } from '@reelhost/daemon/platform/fixed-script';
import { placeholdersOf } from '@reelhost/daemon/tasks/command-task';
import { isWithin, type TaskSandbox } from '@reelhost/daemon/tasks/task-sandbox';
import { TaskError } from '@reelhost/sdk';
import { outNameOf } from './out-name.js';
import { type InputPaths, inputPathsOf, pathOf } from './path-arguments.js';

/**
 * The path at which a sandbox can mount an empty folder for outputs. Unlike a mount over the real folder of `out`, a
 * mount here hides no input.
 */
export const OUT_FOLDER = '/reelhost/out';

/** The files that a job's values expose to its sandbox. All paths are absolute. */
export type JobFiles = (OneFile | NamedInputs | FleetCopy) & { readonly out: JobOut | undefined };

/** A job of a task without the key `inputs`. */
interface OneFile {
  readonly kind: 'oneFile';
  readonly file: string | undefined;
}

/** A local job of a task with `inputs`. */
interface NamedInputs {
  readonly kind: 'namedInputs';
  /** Files and folders, by argument. */
  readonly named: Readonly<Record<string, InputPaths>>;
}

/** A job of a task with `inputs` that this host runs for a sender. */
interface FleetCopy {
  readonly kind: 'fleetCopy';
  /** The folder with the job's own copies of its inputs, which the program may change. */
  readonly folder: string;
  /** The inputs outside `folder`, which come from the task's `defaults`. */
  readonly others: readonly string[];
}

export interface JobOut {
  readonly path: string;
  /** Where the program sees the folder of `out`: at its own path, or (`apart`) at {@link OUT_FOLDER}. */
  readonly place: 'ownPath' | 'apart';
}

export const NO_FILES: JobFiles = { kind: 'oneFile', file: undefined, out: undefined };

export interface JobPaths {
  /** The resolved paths, which replace the job's own values of the same names. */
  readonly values: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly files: JobFiles;
  /** Where the program starts, unless the task has a `working_dir`. */
  readonly start?: string | undefined;
}

interface PathKeys {
  readonly templates: readonly string[];
  readonly inputs: readonly string[];
  readonly sandbox: TaskSandbox | undefined;
}

/**
 * @param directory the base of relative paths
 * @param copy the folder of a {@link FleetCopy}
 * @throws TaskError `invalid_args`
 */
export async function jobPaths(
  task: PathKeys,
  given: Readonly<Record<string, unknown>>,
  directory: string,
  signal: AbortSignal,
  copy?: string,
): Promise<JobPaths> {
  const isSandboxed = task.sandbox !== undefined;
  const used = placeholdersOf(task.templates);
  const plain = (name: string): string | undefined =>
    isSandboxed && used.includes(name) && Object.hasOwn(given, name) ? pathOf(name, given[name], directory) : undefined;
  if (task.inputs.length === 0) {
    const [file, out] = [plain('file'), outOf(plain('out'), task)];
    return { values: { ...(file && { file }), ...outValue(out) }, files: { kind: 'oneFile', file, out } };
  }
  const names = [...new Set([...(isSandboxed ? ['file'] : []), ...task.inputs])];
  const read = (name: string): InputPaths =>
    task.inputs.includes(name)
      ? inputPathsOf(name, given[name], directory)
      : { paths: [pathOf(name, given[name], directory)], isArray: false };
  const entries = names.filter((name) => Object.hasOwn(given, name)).map((name) => [name, read(name)] as const);
  const values = Object.fromEntries(entries.map(([name, { paths, isArray }]) => [name, isArray ? paths : paths[0]]));
  if (!isSandboxed) return { values, files: NO_FILES };
  const named = Object.fromEntries(entries);
  const [file] = named['file']?.paths ?? [];
  const out = outOf(plain('out'), task);
  const others = entries.flatMap(([, { paths }]) => paths).filter((path) => !copy || !isWithin(path, copy));
  const isInFile = file !== undefined && (await isFolder(file, signal));
  if (isInFile && !task.inputs.includes('file'))
    throw new TaskError('invalid_args', `${file} is not a regular file; for a folder, add "file" to inputs`);
  return {
    values: { ...values, ...outValue(out) },
    files: copy === undefined ? { kind: 'namedInputs', named, out } : { kind: 'fleetCopy', folder: copy, others, out },
    start: file && (isInFile ? file : dirname(file)),
  };
}

/** Lists the inputs that are the user's own files and not copies. */
export function originalsOf(files: JobFiles): readonly string[] {
  switch (files.kind) {
    case 'oneFile':
      return files.file === undefined ? [] : [files.file];
    case 'namedInputs':
      return Object.values(files.named).flatMap(({ paths }) => paths);
    case 'fleetCopy':
      return files.others;
  }
}

function outOf(path: string | undefined, { inputs }: PathKeys): JobOut | undefined {
  if (path === undefined) return undefined;
  return { path, place: inputs.length > 0 || outNameOf(path) === '' ? 'apart' : 'ownPath' };
}

function outValue(out: JobOut | undefined): { out?: string } {
  if (out === undefined) return {};
  return { out: out.place === 'ownPath' ? out.path : `${OUT_FOLDER}/${outNameOf(out.path)}` };
}

/**
 * Returns advice for the error of a failed program if `out` is an existing folder but lacks its slash. Never rejects.
 */
export async function slashAdvice(out: string | undefined, signal: AbortSignal): Promise<string> {
  if (out === undefined || outNameOf(out) === '' || !(await isFolder(out, signal).catch(() => false))) return '';
  return `; to write into the existing folder ${out}, end out with a slash`;
}

/**
 * Whether `path` is a folder. A child shell does the check, because on a hung mount a system call of this process would
 * block other jobs.
 */
async function isFolder(path: string, signal: AbortSignal): Promise<boolean> {
  return (await runScript('[ -d "$1" ]', [path], signal)).exitCode === 0;
}
