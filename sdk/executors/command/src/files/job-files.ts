/** Decides which of a job's values are paths, and so what a sandbox shows. docs/reference/task-sandbox.md */
import { basename, dirname } from 'node:path';
import { placeholdersOf } from '@reelhost/daemon/command-task';
import { isWithin, runScript, type TaskSandbox } from '@reelhost/daemon/internal';
import { TaskError } from '@reelhost/sdk';
import { type InputPaths, inputPathsOf, pathOf } from './path-arguments.js';

/** As on a fleet, outputs begin in an empty folder of their own, which hides no input. */
const OUT_FOLDER = '/reelhost/out';

/** The absolute paths that a job's values open to its sandbox. */
export interface JobFiles {
  readonly inputs?: readonly string[];
  readonly out?: string | undefined;
  /** Set if the task has the key `inputs`. The same paths by argument, which may then be folders. */
  readonly named?: Readonly<Record<string, InputPaths>>;
  /** Where the program sees the folder of `out`. Default: at its own path. */
  readonly outFolder?: string;
  /** An offered job's own copies of its inputs, which it may change. `inputs` leaves out the paths in there. */
  readonly copy?: string | undefined;
}

export interface JobPaths {
  /** They replace the job's own values. */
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
 * @param copy see {@link JobFiles}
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
    const [file, out] = [plain('file'), plain('out')];
    return { values: { ...(file && { file }), ...(out && { out }) }, files: { inputs: file ? [file] : [], out } };
  }
  const names = [...new Set([...(isSandboxed ? ['file'] : []), ...task.inputs])];
  const read = (name: string): InputPaths =>
    task.inputs.includes(name)
      ? inputPathsOf(name, given[name], directory)
      : { paths: [pathOf(name, given[name], directory)], isArray: false };
  const entries = names.filter((name) => Object.hasOwn(given, name)).map((name) => [name, read(name)] as const);
  const values = Object.fromEntries(entries.map(([name, { paths, isArray }]) => [name, isArray ? paths : paths[0]]));
  if (!isSandboxed) return { values, files: {} };
  const named = Object.fromEntries(entries);
  const [file] = named['file']?.paths ?? [];
  const out = plain('out');
  const inputs = entries.flatMap(([, { paths }]) => paths).filter((path) => !copy || !isWithin(path, copy));
  const isInFile = file !== undefined && (await isFolder(file, signal));
  if (isInFile && !task.inputs.includes('file'))
    throw new TaskError('invalid_args', `${file} is not a regular file; for a folder, add "file" to inputs`);
  return {
    values: { ...values, ...(out && { out: `${OUT_FOLDER}/${basename(out)}` }) },
    files: { inputs, out, named, outFolder: OUT_FOLDER, copy },
    start: file && (isInFile ? file : dirname(file)),
  };
}

/** A shell asks, because on a mount that hangs a call of this process would hold up other jobs. */
async function isFolder(path: string, signal: AbortSignal): Promise<boolean> {
  return (await runScript('[ -d "$1" ]', [path], signal)).exitCode === 0;
}
