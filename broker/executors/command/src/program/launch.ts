/** Decides how a job's program starts: arguments, directory and environment. */

import { isAbsolute } from 'node:path';
import type { OrderedCommand } from '@reelhost/daemon/commands/command-order';
import { hasUnreadInput } from '@reelhost/daemon/commands/unread-input';
import { CUDA_VARIABLES, namesGpuUnits, withCards } from '@reelhost/daemon/gpus/cuda-variables';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { runScript } from '@reelhost/daemon/platform/fixed-script';
import { placeholdersOf } from '@reelhost/daemon/tasks/command-task';
import { type AfterPlaceholder, TWO_INPUTS } from '@reelhost/daemon/tasks/job-placeholders';
import type { TaskSandbox } from '@reelhost/daemon/tasks/task-sandbox';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { copyFolderOf } from '../files/copy-folder.js';
import { type JobFiles, jobPaths, NO_FILES } from '../files/job-files.js';
import { umaskOf } from '../files/job-umask.js';
import { withOwnPythonLines, withPythonLines } from '../python-lines.js';
import { fillArguments, fillPaths, type Negatives, PathList, parseValues, type Values } from './arguments.js';
import { type JobOrder, orderedVariables, orderOf } from './job-order.js';
import { dependencyInput, jobEnvironment, jobValues } from './job-values.js';
import { startsPython } from './python-command.js';
import { requireNamesAsText } from './script-names.js';
import { type StdinSource, unreadableFor } from './stdin.js';

export interface CommandTemplate {
  /** An absolute path, or a name to find on `PATH`. */
  readonly program: string;
  readonly templates: readonly string[];
  readonly defaults: Values;
  /** The only values that may start an argument with `-`. */
  readonly negatives?: Negatives | undefined;
  /** The working directory. It defaults to the submitter's directory. */
  readonly workingDir: string | undefined;
  /**
   * The working directory if neither the task nor the job names one. It is recorded at the task's start, because a
   * process that serves several tasks changes its own directory.
   */
  readonly startDir: string;
  /** The task's `inputs` setting: the names of the arguments whose values are paths that the program reads. */
  readonly inputs: readonly string[];
  /** Templates of the files to flush. If undefined, whole file systems are flushed. */
  readonly outputs: readonly string[] | undefined;
  /** The templates of environment variables, by the variable's name. */
  readonly variables: Readonly<Record<string, string>>;
  /** The task's `env`, whose values the host does not override for a job's cards. */
  readonly chosenVariables?: Readonly<Record<string, string>> | undefined;
  readonly stdin: AfterPlaceholder | undefined;
  readonly sandbox: TaskSandbox | undefined;
  /** Whether an output from the sandbox may replace a file. If undefined, it may, but the job warns. */
  readonly replace?: boolean | undefined;
}

export interface Launch {
  readonly program: string;
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly umask: number | undefined;
  /**
   * The `oom_score_adj` of a queued command, or null to inherit this process's score. By default the task's priority
   * decides.
   */
  readonly oomScore?: number | null;
  /** If undefined, the standard input is empty. */
  readonly stdin: StdinSource | undefined;
  /** Standard error goes to the pipe of standard output. */
  readonly mergeOutput?: boolean | undefined;
  /** The arguments and the placeholder values in them, any of which may be a path. */
  readonly words: readonly string[];
  /** The absolute paths of the declared outputs, or undefined if none are declared. */
  readonly outputs: readonly string[] | undefined;
  /** The files that the sandbox shows. Empty without a sandbox. */
  readonly files: JobFiles;
}

type Program = Omit<Launch, 'env' | 'stdin'>;

/** @throws TaskError `invalid_args`, `no_order` */
export async function launchOf(task: CommandTemplate, env: Launch['env'], job: TaskContext): Promise<Launch> {
  const order = withoutOverrides(task, orderOf(job));
  // Reject a job that has a standard input from both its order and its task. `submit` checks this too, but a reload may
  // have changed the task since.
  if (order?.stdin !== undefined && task.stdin !== undefined)
    throw new TaskError('invalid_args', TWO_INPUTS, { final: true });
  const start = order?.command === undefined ? await filledTemplate(task, job) : asOrdered(order.command);
  const { cwd } = start;
  const given = order === undefined ? env : orderedVariables(env, order);
  const templates = variableTemplates(task, order);
  const variables = withCards(await jobEnvironment(given, templates, job, job.cwd ?? cwd), job, {
    variables: Object.keys({ ...task.chosenVariables, ...order?.named, ...order?.templates }),
    namesCards: job.cards !== undefined && namesGpuUnits([...task.templates, ...Object.values(templates)]),
  });
  // Keep the submitter's PWD if it names the same directory as `cwd`, so that the program sees the path as the user
  // wrote it, with its symbolic links unresolved.
  const logical = (order?.command && variables['PWD']) ?? cwd;
  const isSame =
    logical !== cwd &&
    isAbsolute(logical) &&
    (await runScript('[ "$1" -ef "$2" ]', [logical, cwd], job.signal)).exitCode === 0;
  const stateDir = stateDirOf(job.terms);
  const ofJob = { REELHOST_JOB_ID: job.jobId, REELHOST_JOB_STATE_DIR: stateDir ?? '' };
  return {
    ...start,
    env: { ...(await withLiveOutput(variables, task, order?.command, job)), PWD: isSame ? logical : cwd, ...ofJob },
    stdin:
      order?.stdin ??
      (task.stdin && dependencyInput(task.stdin, job)) ??
      (hasUnreadInput(job.jobId) ? unreadableFor(start.argv) : undefined),
  };
}

/** Makes Python print line by line. A sandbox does that by itself, because it hides the state directory. */
async function withLiveOutput(
  env: Launch['env'],
  { sandbox }: CommandTemplate,
  command: OrderedCommand | undefined,
  { terms, signal }: TaskContext,
): Promise<Launch['env']> {
  const stateDir = stateDirOf(terms);
  if (command === undefined) return sandbox === undefined ? withPythonLines(env, stateDir) : env;
  const isPython = await startsPython(command.argv, command.cwd, env['PATH'] ?? '', signal);
  return isPython ? withOwnPythonLines(env, stateDir) : env;
}

/**
 * Drops the CUDA variables that a step has brought from its script if the task sets its own. The step's own cards
 * replace them in any case.
 */
function withoutOverrides(
  { chosenVariables = {} }: CommandTemplate,
  order: JobOrder | undefined,
): JobOrder | undefined {
  if (order === undefined) return undefined;
  const isOverridden = (name: string): boolean => CUDA_VARIABLES.includes(name) && Object.hasOwn(chosenVariables, name);
  return {
    ...order,
    inherited: Object.fromEntries(Object.entries(order.inherited).filter(([name]) => !isOverridden(name))),
  };
}

/** Returns the templates of the job's variables. The order's variables override the task's `env`. */
function variableTemplates({ variables }: CommandTemplate, order: JobOrder | undefined): Launch['env'] {
  if (order === undefined) return variables;
  const brought = { ...order.inherited, ...order.named };
  const kept = Object.entries(variables).filter(([name]) => !Object.hasOwn(brought, name));
  return { ...Object.fromEntries(kept), ...order.templates };
}

async function filledTemplate(task: CommandTemplate, job: TaskContext): Promise<Program> {
  const { program, templates } = task;
  const directory = job.cwd ?? task.workingDir ?? task.startDir;
  const ofJob = await jobValues([...templates, ...(task.outputs ?? [])], job);
  const given = { ...task.defaults, ...parseValues(job.rawArgs), ...ofJob };
  const { values: paths, files, start } = await jobPaths(task, given, directory, job.signal, copyFolderOf(job));
  const cwd = task.workingDir ?? start ?? directory;
  const filled = Object.entries(paths).map(([name, path]) => [name, Array.isArray(path) ? new PathList(path) : path]);
  const values: Values = { ...given, ...Object.fromEntries(filled) };
  const argv = fillArguments(templates, values, directory, task.negatives);
  requireNamesAsText(task, values, directory);
  const outputs = task.outputs && fillPaths(task.outputs, values, directory, cwd);
  const words = [...argv, ...[...placeholdersOf(templates), ...Object.keys(ofJob)].map((name) => String(values[name]))];
  return { program, argv, cwd, umask: umaskOf(job), words, outputs, files };
}

/** Returns a queued command as it was submitted, without filling any placeholder. */
function asOrdered({ argv: [program = '', ...argv], ...command }: OrderedCommand): Program {
  const { cwd, umask, oomScore, outputs, mergeOutput } = command;
  return { program, argv, cwd, umask, oomScore: oomScore ?? null, words: argv, outputs, mergeOutput, files: NO_FILES };
}
